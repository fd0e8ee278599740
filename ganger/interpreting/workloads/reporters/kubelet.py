"""The reports of the kubelet on a Pod, in its status and in Events.

Sources: Kubernetes, pkg/kubelet: events/event.go, images/types.go, kubelet_pods.go, lifecycle/predicate.go.
It passes on the words of containerd and CRI-O.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.interpreting.findings.finding import Quoted

KUBELET: Final = "kubelet"

INVALID_IMAGE: Final = "InvalidImageName"
NEVER_PULL: Final = "ErrImageNeverPull"
PULL_FAILURES: Final = frozenset(
    {
        "ErrImagePull",
        "ImagePullBackOff",
        "ImageInspectError",
        "RegistryUnavailable",
        "SignatureValidationFailed",
    }
)
IMAGE_FAILURES: Final = PULL_FAILURES | {INVALID_IMAGE, NEVER_PULL}
CONFIG_ERROR: Final = "CreateContainerConfigError"
START_ERROR: Final = "StartError"
OOM_KILLED: Final = "OOMKilled"
DEADLINE_EXCEEDED: Final = "DeadlineExceeded"
RESTARTING_ALL: Final = "RestartingAllContainers"
"""The reason of each container's wait and last exit after a rule RestartAllContainers. It has no times."""
ATTACH_FAILED: Final = "FailedAttachVolume"
MOUNT_FAILURES: Final = frozenset({"FailedMount", "FailedMapVolume", ATTACH_FAILED})
DEVICES_FAILED: Final = "FailedPrepareDynamicResources"
SANDBOX_FAILURES: Final = frozenset(
    {"FailedCreatePodSandBox", "FailedCreatePodContainer", "NetworkNotReady", DEVICES_FAILED}
)

PULLING: Final = "Pulling"
PULLED: Final = "Pulled"
STARTED: Final = "Started"
KILLING: Final = "Killing"
HOOK: Final = "hasPostStart"
"""Not the kubelet's: a log adds this field to the status of a container."""

LONG_RUN_US: Final = 600 * SECOND
"""After a run of this length, the kubelet also forgets the earlier crashes of a container."""
_OUTLASTED_US: Final = 10 * SECOND

_STARTING_REASONS: Final = frozenset({"", "ContainerCreating", "PodInitializing", RESTARTING_ALL})
_BACK_OFF: Final = "CrashLoopBackOff"
_NOT_STARTED: Final = frozenset({START_ERROR, "ContainerCannotRun"})
_PAST_SETUP: Final = frozenset({PULLING, PULLED})
_FAILED_STEPS: Final = frozenset({"Failed", "InspectFailed", NEVER_PULL})
_REJECTIONS: Final = re.compile(
    r"OutOf.+|.*Affinity(Error)?|UnexpectedAdmissionError|SMTAlignmentError|NodePorts"
)
_PROBE_KILL: Final = re.compile(r"(Init c|C)ontainer (\S+) failed (liveness|startup) probe")
_OUT_OF: Final = re.compile(r"OutOf(.+)")
_NOT_FOUND: Final = re.compile(r'\b(configmap|secret)s? "([^"\s]+)" not found')
_NO_KEY: Final = re.compile(r"ouldn't find key (\S+) in (ConfigMap|Secret) [^/\s]+/(\S+)")
_NO_VOLUME_KEY: Final = re.compile(r"references non-existent (config|secret) key: (\S+)")
_VOLUME: Final = re.compile(r'for volume "([^"\s]+)"')
_NO_HANDLER: Final = re.compile(
    r'(?:no runtime for "|RuntimeHandler "(?=\S+" not supported)|failed to find runtime handler )([^"\s]+)'
)
_NO_PULL_SECRETS: Final = re.compile(r"Unable to retrieve some image pull secrets \(([^)]+)\)")
_SYSCTL: Final = re.compile(r'forbidden sysctl: "([^"\s]+)" not (?:allow|white)listed')
_PULL_CAUSES: Final = (
    ("disk", re.compile(r"no space left on device")),
    ("network", re.compile(r"no such host|i/o timeout|connection refused|network is unreachable|x509")),
    ("rate", re.compile(r"toomanyrequests|too many requests|QPS exceeded", re.IGNORECASE)),
    ("access", re.compile(r"unauthorized|denied|forbidden|authoriz|no basic auth", re.IGNORECASE)),
    ("platform", re.compile(r"no match for platform|no matching manifest|no image found in image index")),
    ("name", re.compile(r"not found|manifest unknown")),
)
"""The first that matches: containerd says `failed to authorize` of any error while it asks for a token."""
_START_CAUSES: Final = (
    ("devices", re.compile(r"nvidia-container-cli|unresolvable CDI devices")),
    ("command", re.compile(r"executable file .*not found in \$PATH")),
)
_NODE_FAULTS: Final = {
    "DiskPressure": "is low on disk space",
    "MemoryPressure": "is low on memory",
    "PIDPressure": "is low on process IDs",
}
_NOT_READY_CAUSES: Final = (
    (
        re.compile(r"container runtime is down|PLEG is not healthy"),
        "has a container runtime that is not responding",
    ),
    (re.compile(r"NetworkPluginNotReady"), "has no network plugin (CNI) that is ready"),
)


class ContainerExit(NamedTuple):
    """The end of one run of a container. Times are in microseconds, and 0 where they are not known."""

    code: int
    reason: str
    message: str
    began: int
    ended: int

    @property
    def duration_us(self) -> int:
        return max(self.ended - self.began, 0) if self.began else 0

    @property
    def is_reboot(self) -> bool:
        """Whether containerd, as it started, found the container's process gone (cri/server/restart.go)."""
        return (self.code, self.reason) == (255, "Unknown")


class ContainerReport(NamedTuple):
    """The parsed status of one container of a Pod.

    `waits` is the waiting reason; it is empty during an ordinary pull or creation. `failure` is the exit that
    now blocks the container, and `before` is the exit in `lastState`. `began` is the start of the current run
    in microseconds, or 0 if unknown.
    """

    name: str
    image: str
    is_init: bool
    is_running: bool
    restarts: int
    waits: str
    message: str
    failure: ContainerExit | None
    before: ContainerExit | None
    began: int
    has_passed_probe: bool
    has_ended: bool
    has_hook: bool

    def is_healthy(self, now: int) -> bool:
        """Whether the container runs or has succeeded.

        A crashed container is healthy again once its current run is 10 s longer than its previous run, or
        once either run has lasted 10 minutes.
        """
        if self.failure is not None:
            return self.has_crashed and self.failure.duration_us >= LONG_RUN_US
        if not self.is_running:
            return self.has_ended
        if self.before is None or self.before.is_reboot or self.before.duration_us >= LONG_RUN_US:
            return True
        return now - self.began >= min(self.before.duration_us + _OUTLASTED_US, LONG_RUN_US)

    @property
    def has_start_error(self) -> bool:
        """Whether the runtime or a hook failed, and not the program in the container."""
        if self.failure is not None and self.failure.reason in _NOT_STARTED:
            return self.waits in ("", _BACK_OFF, "RunContainerError")
        return self.waits not in ("", _BACK_OFF, CONFIG_ERROR, *IMAGE_FAILURES)

    @property
    def has_crashed(self) -> bool:
        return self.waits in ("", _BACK_OFF) and self.failure is not None and not self.has_start_error


class ProbeKill(NamedTuple):
    """The kill of a container after its `liveness` or `startup` probe has failed."""

    container: str
    probe: str
    is_sidecar: bool


class MissingConfig(NamedTuple):
    """A missing ConfigMap or Secret, or a missing key in one. `name` is empty if the kubelet omits it."""

    kind: str
    name: str
    key: str = ""


def container_reports(status: Mapping[str, Any]) -> Iterator[ContainerReport]:
    """The containers in the status of a Pod, in the order in which they start."""
    for field in ("initContainerStatuses", "containerStatuses"):
        for each in status.get(field) or ():
            state = each.get("state") or {}
            waiting = state.get("waiting") or {}
            reason = waiting.get("reason") or ""
            ended, before = _parse_exit(state), _parse_exit(each.get("lastState") or {})
            yield ContainerReport(
                name=each.get("name") or "",
                image=each.get("image") or "",
                is_init=field == "initContainerStatuses",
                is_running="running" in state,
                restarts=each.get("restartCount") or 0,
                waits="" if reason in _STARTING_REASONS else reason,
                message=waiting.get("message") or "",
                failure=_blocking_exit(ended, before, backs_off=reason == _BACK_OFF),
                before=before,
                began=_parse_time_or_zero((state.get("running") or {}).get("startedAt")),
                has_passed_probe=bool(each.get("started")),
                has_ended=ended is not None,
                has_hook=HOOK in each,
            )


def _parse_exit(state: Mapping[str, Any]) -> ContainerExit | None:
    if not (ended := state.get("terminated")):
        return None
    times = (_parse_time_or_zero(ended.get(field)) for field in ("startedAt", "finishedAt"))
    return ContainerExit(
        ended.get("exitCode", 0), ended.get("reason") or "", ended.get("message") or "", *times
    )


def _blocking_exit(
    ended: ContainerExit | None, before: ContainerExit | None, *, backs_off: bool
) -> ContainerExit | None:
    """Return the exit that stops a container from running now, or None. A repeated exit 0 counts too."""
    if backs_off:
        return before or ContainerExit(-1, "", "", 0, 0)
    is_repeated = before is not None and before.code == 0
    return ended if ended is not None and (ended.code or is_repeated) else None


def _parse_time_or_zero(text: str | None) -> int:
    """Parse an RFC 3339 time into microseconds; 0 if it is absent or invalid."""
    try:
        return max(parse_rfc3339(text), 0) if text else 0
    except ValueError:
        return 0


def describe_node_fault(conditions: Sequence[Mapping[str, Any]]) -> tuple[str, Quoted] | None:
    """Return a phrase for a Node's fault, such as "is low on disk space", with its condition; else None."""
    for condition in sorted(conditions, key=lambda each: each.get("type") != "Ready"):
        kind, status, message = (condition.get(field) or "" for field in ("type", "status", "message"))
        if (kind, status) == ("Ready", "Unknown"):
            return None  # the kubelet is silent, so its other conditions are old
        if (kind, status) == ("Ready", "False"):
            known = (ours for words, ours in _NOT_READY_CAUSES if words.search(message))
            fault = next(known, "has a kubelet that is not ready")
        elif kind in _NODE_FAULTS and status == "True":
            fault = _NODE_FAULTS[kind]
        else:
            continue
        since, reason = (
            _parse_time_or_zero(condition.get("lastTransitionTime")),
            condition.get("reason") or "",
        )
        if message:
            return fault, Quoted(by=KUBELET, reason=reason, message=message, since=since, last=since)
    return None


def is_pod_rejected(status: Mapping[str, Any]) -> bool:
    if (status.get("message") or "").startswith("Pod was rejected"):
        return True
    return _REJECTIONS.fullmatch(status.get("reason") or "") is not None


def parse_exhausted_resource(reason: str) -> str | None:
    """Return the resource in a rejection's reason: `cpu` for `OutOfcpu`."""
    found = _OUT_OF.fullmatch(reason)
    return found[1] if found else None


def mount_or_sandbox_failure(events: Sequence[Quoted]) -> Quoted | None:
    """Return the Event that blocks the volumes or the sandbox of a Pod. `events` are newest first.

    The kubelet attaches, mounts, makes the sandbox and pulls, in this order. So an Event of a later step ends
    the warnings before it.
    """
    current = []
    set_up = max((each.last for each in events if each.reason in _PAST_SETUP), default=-1)
    attached = max((each.last for each in events if each.reason == "SuccessfulAttachVolume"), default=-1)
    for event in events:
        if event.last <= set_up:
            break
        if event.reason in SANDBOX_FAILURES:
            current.append(event)
            break
        if event.reason in MOUNT_FAILURES and not (
            event.last <= attached and _is_attach_failure_or_timeout(event)
        ):
            current.append(event)
    return min(current, key=_is_mount_timeout, default=None)


def unresolved_startup_warning(events: Sequence[Quoted]) -> Quoted | None:
    """Return the latest mount, sandbox or container setup warning that the kubelet has not got past.

    `events` must be newest first.
    """
    passed = max((each.last for each in events if each.reason in (PULLED, STARTED)), default=0)
    failed = (each for each in events if each.reason in _FAILED_STEPS and each.last >= passed)
    return mount_or_sandbox_failure(events) or next(failed, None)


def warning_after_start(events: Sequence[Quoted]) -> Quoted | None:
    """Return the latest Event about an eviction or a fatal probe failure, else the latest BackOff.

    `events` must be newest first.
    """
    found = (
        each for each in events if each.reason in ("BackOff", "Evicted") or _is_fatal_probe_failure(each)
    )
    return min(found, key=lambda each: each.reason == "BackOff", default=None)


def find_fatal_probe(
    events: Sequence[Quoted], container: str, ended: ContainerExit
) -> tuple[str, Quoted] | None:
    """Return the probe for which the kubelet has stopped a container, such as `startup`, and its Event.

    Only the Event Killing names the container. Without it, the exit code must follow SIGTERM or SIGKILL.
    """
    failures = [
        (each.message.partition(" ")[0].lower(), each) for each in events if _is_fatal_probe_failure(each)
    ]
    for event in events:
        kill = parse_probe_kill(event)
        if kill and kill.container == container and event.last > ended.ended - ended.duration_us:
            return next((each for each in failures if each[0] == kill.probe), (kill.probe, event))
    return failures[0] if failures and ended.code in (0, 137, 143) else None


def parse_probe_kill(event: Quoted) -> ProbeKill | None:
    kill = _PROBE_KILL.match(event.message) if event.reason == KILLING else None
    return ProbeKill(kill[2], kill[3], is_sidecar=kill[1] != "C") if kill else None


def _is_fatal_probe_failure(event: Quoted) -> bool:
    return event.message.startswith(("Startup probe failed", "Liveness probe failed"))


def _is_mount_timeout(event: Quoted) -> bool:
    """Whether an Event is the kubelet's generic "Unable to attach or mount volumes", without a cause."""
    return event.message.startswith(("Unable to attach or mount volumes", "Unable to mount volumes"))


def _is_attach_failure_or_timeout(event: Quoted) -> bool:
    return event.reason == ATTACH_FAILED or _is_mount_timeout(event)


def parse_missing_config(message: str) -> MissingConfig | None:
    if found := _NO_KEY.search(message):
        return MissingConfig(found[2], found[3], found[1])
    if found := _NOT_FOUND.search(message):
        return MissingConfig("Secret" if found[1] == "secret" else "ConfigMap", found[2])
    if found := _NO_VOLUME_KEY.search(message):
        return MissingConfig("Secret" if found[1] == "secret" else "ConfigMap", "", found[2])
    return None


def parse_volume_name(message: str) -> str | None:
    found = _VOLUME.search(message)
    return found[1] if found else None


def is_multi_attach_error(message: str) -> bool:
    return message.startswith(("Multi-Attach error", "Waiting for detach"))


def parse_volume_users(message: str) -> list[str]:
    """Return the names of the Pods that have the volume of a Multi-Attach error."""
    names = message.partition("used by pod(s) ")[2].partition(" and ")[0]
    return names.replace(",", " ").split()


def parse_missing_runtime_handler(message: str) -> str | None:
    found = _NO_HANDLER.search(message)
    return found[1] if found else None


def parse_forbidden_sysctl(message: str) -> str | None:
    found = _SYSCTL.search(message)
    return found[1] if found else None


def is_wrong_host_path(message: str) -> bool:
    return "hostPath type check failed" in message


def would_run_as_root(message: str) -> bool:
    """Whether a kubelet message says that `runAsNonRoot` rejects the image's root or non-numeric user."""
    return message.startswith("container has runAsNonRoot")


def lacks_sandbox_image(message: str) -> bool:
    return "failed to get sandbox image" in message


def classify_start_error(message: str) -> str | None:
    """Return `devices` or `command`; None if the message does not show why a container cannot start."""
    return next((cause for cause, words in _START_CAUSES if words.search(message)), None)


def missing_pull_secrets(events: Sequence[Quoted]) -> list[str]:
    found = next(filter(None, (_NO_PULL_SECRETS.match(each.message) for each in events)), None)
    return found[1].split(", ") if found else []


def is_network_event(event: Quoted) -> bool:
    return event.reason == "NetworkNotReady" or "network" in event.message


def classify_pull_error(message: str) -> str | None:
    """Return `disk`, `network`, `rate`, `access`, `platform` or `name`; None if the cause is unknown."""
    return next((cause for cause, words in _PULL_CAUSES if words.search(message)), None)


def find_failed_pull_event(events: Sequence[Quoted], image: str) -> Quoted | None:
    """Return the "Failed to pull image" Event for an image, which has the registry's error; else None."""
    return next((each for each in events if each.message.startswith(f'Failed to pull image "{image}"')), None)


def find_ongoing_pull_event(events: Sequence[Quoted]) -> Quoted | None:
    """Return the Pulling Event of an image pull still in progress, or None. `events` are newest first."""
    steps = [each for each in events if each.reason in _PAST_SETUP]
    return steps[0] if steps and steps[0].reason == PULLING else None


def find_last_started_event(events: Sequence[Quoted]) -> Quoted | None:
    """Return the latest Started Event of a Pod; None if a Pulling or Pulled Event came after it.

    The kubelet emits Started before it runs a postStart hook, but updates the status only after the hook.
    """
    pulled = max((each.last for each in events if each.reason in _PAST_SETUP), default=0)
    return next((each for each in events if each.reason == STARTED and each.last >= pulled), None)


def find_startup_probe_failure(events: Sequence[Quoted]) -> Quoted | None:
    return next((each for each in events if each.message.startswith("Startup probe ")), None)


def find_post_start_failure(events: Sequence[Quoted]) -> Quoted | None:
    return next((each for each in events if each.reason == "FailedPostStartHook"), None)
