"""What happened to an object that is only read: a job was suspended, a creation refused, an image not pulled.

The log has each version of such an object. What changed follows from the version before.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

import msgspec

from ganger.domain.findings.finding import Quoted
from ganger.domain.findings.phrase import Audience, Ref, joined, refs_in
from ganger.domain.kube.kinds import known_kind
from ganger.domain.kube.wording import so_many
from ganger.domain.log.events import ObjectGone, ObjectObserved, Payload, PodDeleted
from ganger.domain.workloads.jobs.reader import JobFacts
from ganger.domain.workloads.jobs.registry import READER_OF
from ganger.domain.workloads.read_kinds.events import KUBE_EVENT
from ganger.domain.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.domain.workloads.read_kinds.pod_status import POD_STATUS
from ganger.domain.workloads.reporters.kubelet import HOOK
from ganger.history.admissions import AdmissionTeller, Turn
from ganger.store.chain import StoredEvent
from ganger.worker.cluster import Cluster

_UNDER_WAY: Final = (None, "ContainerCreating", "PodInitializing")


class ReadChange(NamedTuple):
    """A change in one line. It `holds` if it can keep a job from going on.

    `said` is the same for changes that repeat each other, also about different Pods. It is empty for a step
    in the life of a job.
    """

    text: str
    holds: bool = False
    said: tuple[str, ...] = ()
    turn: Turn | None = None
    preemptors: tuple[Ref, ...] = ()


class ReadChanges:
    """Describes events, which it gets in the order of the log, for the history of `subject`.

    With the `cluster`, it names the jobs for which Kueue has preempted others.
    """

    def __init__(self, subject: str, cluster: Cluster | None = None) -> None:
        self._asked = Ref.of(subject)
        self._admissions = AdmissionTeller(cluster)
        self._facts: dict[str, JobFacts] = {}
        self._deleted_uids: set[str] = set()
        """A late Event about such a Pod says nothing of another Pod with its name."""

    def of(self, payload: Payload, stored: StoredEvent) -> ReadChange | None:
        """None if `payload`, which is that of `stored`, is about another kind."""
        if isinstance(payload, PodDeleted):
            self._deleted_uids.add(payload.uid)
        if not isinstance(payload, ObjectObserved | ObjectGone):
            return None
        ref = Ref.of(f"{payload.kind.partition('.')[0]}/{payload.key}")
        if isinstance(payload, ObjectGone):
            turn = Turn.ENDED if payload.kind in READER_OF else Turn.MINOR
            is_status = payload.kind == POD_STATUS.name
            return ReadChange(f"{self._name(ref)} deleted", turn=Turn.RECOVERED if is_status else turn)
        manifest = msgspec.json.decode(payload.object)
        if payload.kind == KUBE_EVENT.name:
            about = manifest["about"]
            words = f"{manifest['reason']}: {manifest['message']}"
            of = self._of(Ref(about["kind"], ref.namespace, about["name"]))
            text = f"{manifest['by'] or 'an Event'} says{of}: {words}"
            return ReadChange(text, about.get("uid") not in self._deleted_uids, (about["kind"], words))
        if payload.kind == POD_STATUS.name:
            words = "; ".join(_troubles(manifest["status"]))
            of = self._of(Ref("Pod", ref.namespace, ref.name))
            return ReadChange(f"kubelet says{of}: {words}", True, (POD_STATUS.name, words))
        if payload.kind == KUEUE_WORKLOAD.name and (
            steps := self._admissions.told(payload, manifest, stored)
        ):
            told = joined((step.phrase for step in steps), "; ")
            text = Audience(self._asked.namespace).text((ref, " ", *told))
            return ReadChange(text, steps[-1].holds, turn=steps[0].turn, preemptors=tuple(refs_in([told])))
        change = self._of_job(payload, manifest)
        return change._replace(text=f"{self._name(ref)} {change.text}")

    def _of_job(self, seen: ObjectObserved, manifest: Mapping[str, Any]) -> ReadChange:
        changed = ReadChange("changed", said=(seen.kind, seen.key), turn=Turn.MINOR)
        if seen.kind not in READER_OF:
            return changed
        try:
            facts = READER_OF[seen.kind].facts(manifest)
        except ValueError as error:
            return ReadChange(f"cannot be read: {error}")
        identity = f"{seen.kind}/{seen.key}/{seen.uid}"
        before, self._facts[identity] = self._facts.get(identity), facts
        steps = list(_steps(before, facts))
        if not steps:
            return changed
        return ReadChange(", ".join(steps), bool(facts.suspended or facts.failed), turn=_turn(before, facts))

    def _name(self, ref: Ref) -> str:
        return Audience(self._asked.namespace).text((ref,))

    def _of(self, ref: Ref) -> str:
        return "" if ref == self._asked and known_kind(ref.kind) else f" of {self._name(ref)}"


def _steps(before: JobFacts | None, now: JobFacts) -> Iterator[str]:
    """The first version in a history need not be the one that was created, so it is only described."""
    if before is None or _wanted(before) != _wanted(now):
        yield f"wants {so_many(_wanted(now), 'Pod')}"
    if bool(now.suspended) != bool(before and before.suspended):
        yield "suspended" if now.suspended else "resumed"
    if now.failed and not (before and before.failed):
        yield _ended("failed", now.failed)
    if now.succeeded and not (before and before.succeeded):
        yield _ended("succeeded", now.succeeded)


def _turn(before: JobFacts | None, now: JobFacts) -> Turn | None:
    if before and (before.failed or before.succeeded):
        return Turn.MINOR
    if now.failed or now.succeeded:
        return Turn.ENDED
    if now.suspended:
        return Turn.SUSPENDED
    return Turn.RESUMED if before and before.suspended else None


def _wanted(facts: JobFacts) -> int:
    return sum(role.number for role in facts.roles)


def _ended(how: str, said: Quoted) -> str:
    return ": ".join(filter(None, (how, said.reason, said.message)))


def _troubles(status: Mapping[str, Any]) -> Iterator[str]:
    if status.get("phase") == "Failed":
        yield ": ".join(filter(None, ("Failed", status.get("reason"), status.get("message"))))
    for field, what in (("initContainerStatuses", "init container"), ("containerStatuses", "container")):
        for container in status.get(field) or ():
            state, name = container.get("state") or {}, f"{what} {container.get('name')}"
            waiting, code = state.get("waiting") or {}, (state.get("terminated") or {}).get("exitCode")
            if waiting.get("reason") not in _UNDER_WAY:
                yield ": ".join(filter(None, (f"{name} waits", waiting["reason"], waiting.get("message"))))
            elif code:
                yield f"{name} ended with exit code {code}"
            elif "running" in state and what != "container" and status.get("phase") == "Pending":
                yield f"{name} runs"
            elif HOOK in container:
                yield f"{name} waits, and has a postStart hook"
            elif "running" in state and container.get("restartCount"):
                yield f"{name} runs again"
