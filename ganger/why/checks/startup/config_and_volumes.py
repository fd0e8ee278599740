"""The kubelet lacks a ConfigMap, a Secret or a volume of a Pod."""

from ganger.domain.kube.phrase import Phrase, QuotedText, Ref
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import kubectl_on_object
from ganger.interpreting.findings.finding import Fix, Remedy
from ganger.interpreting.workloads.reporters import kubelet
from ganger.why.case.case import Case
from ganger.why.checks.common.pod_faults import PodFault, untested_remedy
from ganger.why.checks.startup.misplaced_pods import misplaced_pod_fault
from ganger.why.checks.startup.stuck_pods import StartupCheck, StuckPod, describe_container
lazy from ganger.why.checks.scheduling.shared_disks import shared_disk_fault


class MissingConfigMapOrSecretCheck(StartupCheck):
    """Finds a missing ConfigMap, Secret or key of one, using only the kubelet's messages.

    - `startup.configMissing`: The kubelet cannot find a ConfigMap, a Secret or a key.
    - `startup.configInvalid`: Any other `CreateContainerConfigError`, such as `runAsNonRoot` with an image
      that runs as root.
    """

    codes = ("startup.configMissing", "startup.configInvalid")

    def find_fault(self, case: Case, stuck: StuckPod) -> PodFault | None:
        container = next(
            (each for each in stuck.container_reports if each.waits == kubelet.CONFIG_ERROR), None
        )
        quote = (
            stuck.quote_kubelet(container.waits, container.message)
            if container
            else stuck.mount_or_sandbox_warning(case)
        )
        missing = kubelet.parse_missing_config(quote.message) if quote else None
        if missing is None:
            if container is None:
                return None
            why = f"the kubelet cannot create the configuration of {describe_container(container)}"
            change = "correct the env, the mounts or the securityContext of the container"
            if kubelet.would_run_as_root(container.message):
                why = f"{describe_container(container)} sets runAsNonRoot, but its image may run as root"
                change = "set securityContext.runAsUser to a number other than 0 in the template"
            remedy = untested_remedy(Fix.FIX_TEMPLATE, change)
            return PodFault(self.codes[1], (why,), remedies=remedy, said=quote)
        source = Ref(missing.kind, case.ref.namespace, missing.name) if missing.name else f"a {missing.kind}"
        user = describe_container(container) if container else "a volume"
        cause: Phrase = (source, f" has no key {missing.key}" if missing.key else " does not exist")
        change = f"add the key {missing.key} to " if missing.key else "create "
        return PodFault(
            self.codes[0],
            cause,
            ((f"{user} needs it",),),
            (Remedy(kind=Fix.CREATE, phrase=(change, source, ", or correct the name in the template")),),
            quote,
        )


class VolumeNotMountedCheck(StartupCheck):
    """A bound Pod does not get a volume.

    - `startup.mountFailed`: A Pod has no container yet, and its last warning is a failed mount.
    - `startup.attachFailed`: A volume cannot be attached, for example because another node has it.
    """

    codes = ("startup.mountFailed", Code.STARTUP_ATTACH_FAILED)

    def find_fault(self, case: Case, stuck: StuckPod) -> PodFault | None:
        event = stuck.mount_or_sandbox_warning(case)
        may_await_disk = bool(stuck.pod.spec.volumes) and stuck.awaits_volumes_or_sandbox
        is_real = case.state.observed is not None
        if may_await_disk and is_real and (fault := shared_disk_fault(case, stuck.pod, event)):
            return fault
        if (
            event is None
            or event.reason not in kubelet.MOUNT_FAILURES
            or kubelet.parse_missing_config(event.message)
        ):
            return None
        code = self.codes[1] if event.reason == kubelet.ATTACH_FAILED else self.codes[0]
        if fault := misplaced_pod_fault(case, stuck.pod, "PersistentVolumeClaim", code, event):
            return fault
        name = kubelet.parse_volume_name(event.message)
        volume: Phrase = ("volume ", QuotedText(name)) if name else ("a volume",)
        why: Phrase
        remedy: str | Phrase = "check the volume, its server, and its driver on the node"
        if kubelet.is_wrong_host_path(event.message):
            why = ("the hostPath of ", *volume, " is missing on the node, or has the wrong type")
            remedy = (
                "correct hostPath.path or hostPath.type of ",
                *volume,
                ", or create the path on the node",
            )
        elif event.reason != kubelet.ATTACH_FAILED:
            why = ("the kubelet cannot mount ", *volume)
        elif kubelet.is_multi_attach_error(event.message):
            why = (*volume, " is attached to another node, and only one node can attach it")
            remedy = "stop the Pod that uses the volume, or use a ReadWriteMany volume"
            if _is_held_by_own_pod(case, event.message):
                remedy = "wait until the job's earlier Pod is gone, and check its node if it stays"
        else:
            why = ("the storage driver cannot attach ", *volume)
        remedies = untested_remedy(Fix.FIX_VOLUME, remedy, kubectl_on_object("describe", stuck.ref))
        return PodFault(code, why, remedies=remedies, said=event, names_nodes=True)


def _is_held_by_own_pod(case: Case, message: str) -> bool:
    users = kubelet.parse_volume_users(message)
    return any(pod.name in users for pod in case.for_whole_job().job.pods)
