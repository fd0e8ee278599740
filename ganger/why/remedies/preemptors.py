"""The jobs that have preempted a job. To stop them would undo what their priority or quota is for."""

import re
from collections.abc import Iterator, Sequence

from ganger.domain.state.objects import Group, Pod
from ganger.domain.workloads.jobs.owners import owner_of
from ganger.domain.workloads.jobs.viewing import root_of
from ganger.domain.workloads.read_kinds.events import KUBE_EVENT
from ganger.history.observed_preemptions import lost_pods, preemption_of_group
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.case.kueue.lookup import queued_workload


def has_preempted_it(case: Case, pods: Sequence[Pod]) -> bool:
    """Whether a preemption of the job names `pods` of one other job, their group or their owner."""
    if not (named := case.once(_named_in_preemptions)):
        return False
    records: list[Pod | Group] = [*pods, *(root for pod in pods if (root := root_of(case.state, pod)))]
    owner = owner_of(case.manifests_at([pods[0].manifest])[pods[0].manifest]["metadata"])
    return owner in named or any(not named.isdisjoint((each.uid, each.key, each.subject)) for each in records)


def _named_in_preemptions(case: Case) -> set[str]:
    """Subjects from the log, and the words of messages: kube-scheduler and Kueue give a uid, KAI a key."""
    cluster, state, ref = case.cluster, case.state, case.ref
    if state.observed is None:
        return set()
    found = [preemption_of_group(cluster, state, group) for group in case.job.groups]
    if ref.kind not in SCHEDULED_KINDS:
        found.append(lost_pods(cluster, state, ref.name, ref.namespace))
    words = (word.rstrip(".") for each in _messages(case) for word in re.findall(r"[\w./-]+", each))
    return {*words, *(each.by for each in found if each is not None and each.by)}


def _messages(case: Case) -> Iterator[str]:
    if (queued := queued_workload(case)) is not None:
        yield queued.condition("Preempted").get("message", "")
    own = {each.uid for each in case.job.groups} | {each.uid for each in case.job.pods}
    made_by_job = re.compile(rf"{re.escape(case.ref.name)}(-[0-9]+)?-[a-z0-9]{{5}}")  # such a Pod may be gone
    for kept in case.state.read_objects.get(KUBE_EVENT.name, {}).values():
        if b"preempted" in kept.body.lower() and kept.key.startswith(f"{case.ref.namespace}/"):
            about = kept.manifest["about"]
            if about["uid"] in own or made_by_job.fullmatch(about["name"]):
                yield kept.manifest["message"]
