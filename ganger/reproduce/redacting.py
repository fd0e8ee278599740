"""Reproduces a job's answer with the pseudonyms of `log export --redact`.

The objects are redacted first and reduced afterwards, so the search never relies on a name or a message that
the result will lack.
"""

import dataclasses
import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from msgspec.structs import replace

from ganger.domain.events import Payload
from ganger.domain.events.observed_events import VerdictObserved
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.state import State
from ganger.exporting.redact import STREAM, CannotRedact, build_redactor
from ganger.interpreting.observing.read_redactor import ReadRedactor
from ganger.interpreting.workloads.trimming.trimmed_objects import RETAINED_ANNOTATIONS
from ganger.reproduce.answers import answer_of_dump, open_dump
from ganger.reproduce.objects import dump_of
from ganger.reproduce.reproduce import answer_to_reproduce, require_answer
from ganger.why.case.case import Case
from ganger.why.comparing.same_answer import culprits_of
from ganger.worker.cluster_view import ClusterView
from ganger.worker.listed_cluster import ListedCluster

_SYSTEM_PREFIXES: Final = (
    "alpha.jobset.sigs.k8s.io/",
    "batch.kubernetes.io/",
    "ganger.dev/",
    "jobset.sigs.k8s.io/",
    "kai.scheduler/",
    "kueue.x-k8s.io/",
    "leaderworkerset.sigs.k8s.io/",
    "pod-group.scheduling.sigs.k8s.io/",
    "ray.io/",
    "scheduling.x-k8s.io/",
    "training.kubeflow.org/",
    "volcano.sh/",
)
"""The labels, annotations and scheduling gates with these prefixes are named by their systems."""
_COUNT_OR_SWITCH: Final = re.compile(r"\d{1,5}|true|false")


@contextmanager
def open_redacted(
    cluster: ClusterView, state: State, now: int, job: Ref
) -> Iterator[tuple[ClusterView, Ref, set[Ref]]]:
    """Yield a cluster with the redacted objects of `state`, and the pseudonyms of the job and its culprits.

    Raises NotReproducible, and CannotRedact if the pseudonyms change the job's answer.
    """
    case = Case(cluster, state, now, job)
    wanted = answer_to_reproduce(case)
    dump = dump_of(cluster, state, now)
    require_answer(dump, job, wanted)
    with open_dump(dump, job.kind) as (listed, _):
        payloads = [listed.event(position).payload for position in range(1, listed.position + 1)]
        redactor, _codes = build_redactor(((payload, job.key) for payload in payloads), {}, _ObjectRedactor)
        redacted = ListedCluster(STREAM, clock=listed.clock)
        redacted.append_observed([redactor.redact_payload(payload) for payload in payloads])
        pseudonym = Ref.parse(redactor.redact_subject(f"{job.kind}/{job.key}"))
        answer = answer_of_dump(dump_of(redacted, redacted.state, now), pseudonym)
        # The name of a resource can have a pseudonym in it: that of a DeviceClass or a StorageClass.
        if dataclasses.replace(answer, resource=wanted.resource) != wanted:
            raise CannotRedact(
                f'the answer for {job.kind} {job.key} is "{wanted}", but without names and messages it is'
                f' "{answer}": leave out --redact, and edit the result before you share it'
            )
        culprits = {Ref.parse(redactor.redact_subject(each.subject)) for each in culprits_of(case, wanted)}
        yield redacted, pseudonym, culprits


class _ObjectRedactor(ReadRedactor):
    """Also preserves the words by which gangs and verdicts are found. A log has found them already."""

    def redact_payload(self, payload: Payload) -> Payload:
        redacted = super().redact_payload(payload)
        if isinstance(payload, VerdictObserved):
            return replace(redacted, message=self._redact_message(payload.message))
        return redacted

    def name(self, text: str) -> str:
        return text if text.startswith(_SYSTEM_PREFIXES) else super().name(text)

    def redact_label_key(self, key: str) -> str:
        return key if key in RETAINED_ANNOTATIONS else super().redact_label_key(key)

    def _redact_label_value(self, key: str, value: Any) -> Any:
        if key.startswith(_SYSTEM_PREFIXES) and _COUNT_OR_SWITCH.fullmatch(str(value)):
            return value
        return super()._redact_label_value(key, value)

    def _redact_scheduler_name(self, name: str) -> str:
        return name if name in ("ganger", "kueue") else super()._redact_scheduler_name(name)
