"""A container fails soon after its start, and has not shown since that it works."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase
from ganger.domain.kube.wording import by_count, first_few
from ganger.domain.objects import Pod
from ganger.interpreting.describing.stop_words import RESTARTED_BY_RULE, describe_stop_as_cause
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import kubectl_logs
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy
from ganger.interpreting.findings.stops import OWN_FAILURES, Stop
from ganger.interpreting.workloads.read_kinds.events import events_about
from ganger.interpreting.workloads.reporters import kubelet
from ganger.why.case.case import Case
from ganger.why.checks.common.first_failure import first_failure, is_member_still_down, name_first_pod
from ganger.why.checks.common.memory_limits import out_of_memory_remedy
from ganger.why.checks.common.pod_faults import (
    Cause,
    PodFault,
    describe_cause,
    describe_pod_count,
    findings_from_pod_faults,
    total_pod_count,
    untested_remedy,
)
from ganger.why.checks.common.stop_cures import cure_for, restart_rule_cure
from ganger.why.checks.started import is_sidecar_of
from ganger.why.checks.startup.stuck_pods import StartupCheck, StuckPod, describe_container

_RESTARTED: Final = "it was restarted, but has not yet run longer than it did before the crash"

type _Crashes = Sequence[tuple[Pod, PodFault]]


class CrashAtStartCheck(StartupCheck):
    """A container has failed.

    - `startup.crashed`: Within ten minutes of its start, a container or sidecar exited or was stopped by a
      probe. During the first restart or replacement, the status is `waits`. The Pod that failed first leads.
    - `startup.initFailed`: An init container failed.
    """

    codes = (Code.STARTUP_CRASHED, Code.STARTUP_INIT_FAILED)

    def run(self, case: Case) -> Iterable[Finding]:
        crashes = self.find_faults(case)
        has_peers = total_pod_count(case.job) > 1
        if crashes and has_peers and (stop := case.cached(first_failure)):
            return _findings_led_by(case, stop, crashes)
        return findings_from_pod_faults(case, crashes)

    def find_fault(self, case: Case, stuck: StuckPod) -> PodFault | None:
        if stuck.status.get("reason") or stuck.pod.disruption is not None or _precedes_eviction(case, stuck):
            return None  # it was ended from outside
        container = next((each for each in stuck.container_reports if _is_crashing(case, stuck, each)), None)
        if container is None or (ended := container.failure or container.before) is None:
            return None
        if ended.is_reboot:
            return None
        if ended.reason == kubelet.RESTARTING_ALL:
            return _restart_of_all_fault()
        is_init = container.is_init and not is_sidecar_of(case, stuck.pod, container)
        name = (
            f"sidecar {container.name}"
            if container.is_init and not is_init
            else describe_container(container)
        )
        logs = kubectl_logs(stuck.ref, "-c", container.name)
        quote = stuck.quote_kubelet(container.waits or ended.reason, ended.message or container.message)
        events = events_about(case.state, stuck.pod.namespace, stuck.pod.uid, with_notes=True)
        if ended.reason == kubelet.OOM_KILLED:
            why = "ran out of memory (OOMKilled)"
            spec = case.manifests_at([stuck.pod.manifest])[stuck.pod.manifest]["spec"]
            remedy: tuple[Remedy, ...] = (out_of_memory_remedy(spec, container.name, name),)
        elif hook := kubelet.find_post_start_failure(events):
            why, quote = "was killed because a postStart hook failed", hook
            remedy = untested_remedy(Fix.FIX_TEMPLATE, "correct the postStart hook")
        elif probe := kubelet.find_fatal_probe(events, container.name, ended):
            which, quote = probe
            why = f"was killed because its {which} probe failed"
            remedy = untested_remedy(
                Fix.FIX_PROBE, f"correct the {which} probe of {name}, or give it more time", logs
            )
        else:
            why = "keeps crashing" if ended.code < 0 else f"exited with code {ended.code}"
            remedy = untested_remedy(
                Fix.READ_LOGS, f"read the log of {name}, and correct what it reports", logs
            )
        return PodFault(
            self.codes[is_init],
            (f"{name} {why}",),
            () if container.failure else ((_RESTARTED,),),
            remedy,
            quote,
            Effect.BLOCKS if container.failure or container.restarts > 1 else Effect.WAITS,
            since=container.began,
        )


def _restart_of_all_fault() -> PodFault:
    cause = (f"a Pod {RESTARTED_BY_RULE}",)
    return PodFault(Code.STARTUP_CRASHED, cause, remedies=(restart_rule_cure(),), status=Effect.WAITS)


def _findings_led_by(case: Case, stop: Stop, crashes: _Crashes) -> Iterator[Finding]:
    """Yield the finding of the stop's first Pod, which includes the peers that followed; then the others."""
    first = next((fault for pod, fault in crashes if pod.uid == stop.pod_uid), None)
    lacks_member = case.job.pods_need_each_other and is_member_still_down(case, stop)
    stopped_pods = set(stop.pods)
    alike: list[tuple[Pod, PodFault]] = []
    followers: list[tuple[Pod, PodFault]] = []
    others: list[tuple[Pod, PodFault]] = []
    for pod, fault in sorted(crashes, key=lambda each: each[0].uid != stop.pod_uid):
        if first is not None and fault.key == first.key:
            alike.append((pod, fault))
        elif (lacks_member or pod.name in stopped_pods) and _may_be_caused_by_peer(case, fault):
            followers.append((pod, fault))
        else:
            others.append((pod, fault))
    has_ended_peers = bool(alike) and not others and len(stopped_pods) > len(crashes)
    if followers or (has_ended_peers and stop.detail == kubelet.OOM_KILLED):
        yield _chain_of_failures_finding(case, stop, alike, followers)
    else:
        yield from findings_from_pod_faults(case, alike)
    yield from findings_from_pod_faults(case, others)


def _may_be_caused_by_peer(case: Case, fault: PodFault) -> bool:
    """Return True for an exit that only the log explains, unless the job's Pods work alone."""
    return case.job.pods_need_each_other is not False and fault.remedies[0].kind == Fix.READ_LOGS


def _chain_of_failures_finding(case: Case, stop: Stop, alike: _Crashes, followers: _Crashes) -> Finding:
    """Return one finding for the first failure and the exits after it.

    `alike` is empty if the first Pod is deleted, or runs again. Then only the stop describes its failure.
    """
    finding = next(findings_from_pod_faults(case, alike), None) or Finding(
        code=Code.STARTUP_CRASHED,
        status=Effect.WAITS,
        summary=describe_stop_as_cause(stop),
        remedies=(cure_for(case, stop),),
    )
    count = len({pod.name for pod, _ in alike}.intersection(stop.pods)) or 1
    peers = by_count(max(len(stop.pods) - count, len(followers)), "another Pod", "other Pods")
    clauses = list(alike[0][1].clauses) if alike else []
    if count > 1:
        clauses.append((f"{describe_pod_count(case, count)} failed in this way",))
    is_blocked = any(fault.status is Effect.BLOCKS for _, fault in followers)
    return replace(
        finding,
        status=Effect.BLOCKS if is_blocked else finding.status,
        summary=(*finding.summary, " in ", *name_first_pod(case, stop), f", and then {peers} stopped"),
        clauses=(*clauses, *_later_exits(case, followers)),
    )


def _later_exits(case: Case, followers: _Crashes) -> Iterator[Phrase]:
    pods_by_exit: dict[Cause, list[Pod]] = {}
    for pod, fault in followers:
        pods_by_exit.setdefault(fault.cause, []).append(pod)
    for cause, pods in pods_by_exit.items():
        yield "afterwards, ", *describe_cause(case, cause, pods), f" in {first_few(pod.name for pod in pods)}"


def _precedes_eviction(case: Case, stuck: StuckPod) -> bool:
    """Return True if the job's last stop came from outside, and the Pod ended in it or in an earlier stop."""
    stops = (case.original or case).stops.stops if stuck.pod.terminal else ()
    if not stops or stops[-1].cause in OWN_FAILURES:
        return False
    return any(stuck.pod.name in stop.pods and stuck.pod.created_us <= stop.at for stop in stops)


def _is_crashing(case: Case, stuck: StuckPod, container: kubelet.ContainerReport) -> bool:
    if container.is_init and not is_sidecar_of(case, stuck.pod, container):
        return container.has_crashed
    is_suspect = container.has_crashed or (
        container.before is not None and not container.waits and not container.failure
    )
    return is_suspect and not container.is_healthy(case.now)
