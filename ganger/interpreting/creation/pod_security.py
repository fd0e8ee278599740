"""The Pod Security Standards, as of Kubernetes 1.34. Source: k8s.io/pod-security-admission, package policy.

AppArmor annotations and the hosts of probes are not judged, since a log does not store them.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from ganger.interpreting.creation.containers import Json, containers_of

ENFORCE_LABEL: Final = "pod-security.kubernetes.io/enforce"
"""The label of a namespace with its level."""

_CAPABILITIES: Final = frozenset(
    {"AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE"}
    | {"SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT"}
)
_SYSCTLS: Final = frozenset(
    {"kernel.shm_rmid_forced", "net.ipv4.ping_group_range"}
    | {
        f"net.ipv4.ip_{each}"
        for each in ("local_port_range", "local_reserved_ports", "unprivileged_port_start")
    }
    | {f"net.ipv4.tcp_{each}" for each in ("syncookies", "fin_timeout", "rmem", "wmem")}
    | {f"net.ipv4.tcp_keepalive_{each}" for each in ("time", "intvl", "probes")}
)
_SELINUX_TYPES: Final = ("", "container_t", "container_init_t", "container_kvm_t", "container_engine_t")
_VOLUME_FIELDS: Final = frozenset(
    {"name", "configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "image", "persistentVolumeClaim"}
    | {"projected", "secret"}
)


def pod_security_violations(spec: Json, level: str) -> list[str]:
    """List a Pod's violations of a Pod Security level. An unknown level is treated as `restricted`."""
    if level == "privileged":
        return []
    return list(
        dict.fromkeys(
            [*_baseline_violations(spec), *(() if level == "baseline" else _restricted_violations(spec))]
        )
    )


def with_restricted_security_contexts(spec: Json) -> dict[str, Any]:
    """Return a Pod's spec in which each container has a `securityContext` that meets all levels."""
    context = {
        "allowPrivilegeEscalation": False,
        "capabilities": {"drop": ["ALL"]},
        "runAsNonRoot": True,
        "seccompProfile": {"type": "RuntimeDefault"},
    }
    filled = dict(spec)
    for field in ("containers", "initContainers"):
        if spec.get(field):
            filled[field] = [{**each, "securityContext": context} for each in spec[field]]
    return filled


def _baseline_violations(spec: Json) -> Iterator[str]:
    yield from (field for field in ("hostNetwork", "hostPID", "hostIPC") if spec.get(field))
    if any("hostPath" in volume for volume in spec.get("volumes") or ()):
        yield "hostPath volumes"
    if any(port.get("hostPort") for each in containers_of(spec) for port in each.get("ports") or ()):
        yield "hostPort"
    for context in map(_security_context, (spec, *containers_of(spec))):
        if context.get("privileged"):
            yield "privileged containers"
        yield from (
            f"capability {each}"
            for each in _nested_field(context, "capabilities", "add")
            if each not in _CAPABILITIES
        )
        yield from (
            f"sysctl {s.get('name')}" for s in context.get("sysctls") or () if s.get("name") not in _SYSCTLS
        )
        for profile in ("seccompProfile", "appArmorProfile"):
            if _nested_field(context, profile, "type") == "Unconfined":
                yield f"{profile} Unconfined"
        if context.get("procMount") not in (None, "Default"):
            yield "procMount"
        kind, user, role = (
            _nested_field(context, "seLinuxOptions", field) for field in ("type", "user", "role")
        )
        if user or role or kind not in _SELINUX_TYPES:
            yield "seLinuxOptions"
        if _nested_field(context, "windowsOptions", "hostProcess"):
            yield "hostProcess"


def _restricted_violations(spec: Json) -> Iterator[str]:
    for volume in spec.get("volumes") or ():
        yield from (f"{kind} volumes" for kind in volume if kind not in _VOLUME_FIELDS)
    of_pod = _security_context(spec)
    for context in map(_security_context, containers_of(spec)):
        if of_pod.get("runAsNonRoot") is False or not (of_pod | context).get("runAsNonRoot"):
            yield "containers without runAsNonRoot"
        if 0 in (of_pod.get("runAsUser"), context.get("runAsUser")):
            yield "runAsUser 0"
        if _nested_field(spec, "os", "name") == "windows":
            continue
        if context.get("allowPrivilegeEscalation") is not False:
            yield "allowPrivilegeEscalation"
        if "ALL" not in _nested_field(context, "capabilities", "drop"):
            yield "capabilities without drop ALL"
        yield from (
            f"capability {each}"
            for each in _nested_field(context, "capabilities", "add")
            if each != "NET_BIND_SERVICE"
        )
        if not _nested_field(of_pod | context, "seccompProfile", "type"):
            yield "containers without seccompProfile"


def _security_context(holder: Json) -> dict[str, Any]:
    return dict(holder.get("securityContext") or {})


def _nested_field(holder: Json, outer: str, inner: str) -> Any:
    return (holder.get(outer) or {}).get(inner) or ""


def level_in_label(metadata: Mapping[str, Any] | None) -> str | None:
    """Return the level that a namespace's metadata enforces; None without that label, or the namespace."""
    if metadata is None:
        return None
    labels = metadata.get("labels") or {}
    level: str | None = labels.get(ENFORCE_LABEL)
    return level
