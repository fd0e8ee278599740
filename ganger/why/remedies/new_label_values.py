"""The remedy for a label that reports a new fact: the job selects the new value."""

from collections.abc import Iterator, Sequence
from copy import deepcopy
from functools import partial

from ganger.counterfactuals.reported_labels import is_discovered, reports_fact
from ganger.counterfactuals.search_context import combine_remedies, remedy_naming_pods
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.pod_affinity import REQUIRED
from ganger.interpreting.findings.changes import Change, FieldChange
from ganger.interpreting.findings.edits import ChangeObject, Manifest, RecreateObjects
from ganger.interpreting.findings.finding import Fix, Remedy
from ganger.interpreting.workloads.read_kinds.kueue import RESOURCE_FLAVOR
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.planned_pods import plan_job_with_all_pods
from ganger.why.remedies.job_remedies import to_job_remedy

_NewValues = dict[tuple[str, str], str]
"""The new value of a label, by its key and its old value."""


def is_new_fact(change: Change) -> bool:
    """Whether a change is of a node's label that would be untrue with its old value."""
    match change.kind, change.fields[:1]:
        case "Node", [FieldChange(path=("metadata", "labels", str(key)), after=None)]:
            return is_discovered(key, change.writer)
        case "Node", [FieldChange(path=("metadata", "labels", str(key)))]:
            return reports_fact(key, change.writer)
        case _:
            return False


def select_new_values_remedy(case: Case, facts: Sequence[Change]) -> Remedy | None:
    """Return the untested remedy that selects today's values; None if nothing names the old values."""
    values: _NewValues = {}
    for change in facts:
        key = str(change.fields[0].path[-1])
        exists = change.ref.name in case.state.node_records
        if exists and (today := case.state.nodes.facts(change.ref.name).labels.get(key)) is not None:
            values[key, change.fields[0].before] = today
    if not values:
        return None
    parts = list(_flavor_remedies(case, values)) or list(_template_remedies(case, values))
    return combine_remedies(*parts) if parts else None


def _flavor_remedies(case: Case, values: _NewValues) -> Iterator[Remedy]:
    """Yield a remedy for each of the job's ResourceFlavors that selects an old value."""
    if (queued := queued_workload(case)) is None:
        return
    assigned = {name for each in queued.admission.flavors.values() for name in each.values()}
    names = sorted(assigned or {each.flavor for each in queued.admission.grades})
    for flavor in filter(None, (case.get(RESOURCE_FLAVOR, name) for name in names)):
        labels = flavor.get("spec", {}).get("nodeLabels") or {}
        if used := {label: values[label] for label in labels.items() if label in values}:
            ref = Ref(RESOURCE_FLAVOR.kind.name, "", flavor["metadata"]["name"])
            again = ", and submit the job again" if case.job.pods else ""
            edit = ChangeObject(RESOURCE_FLAVOR.name, ref.key, partial(_select_in_flavor, used))
            yield Remedy(
                kind=Fix.SELECT_NEW_VALUE,
                phrase=(f"{_describe(used)} ", ref, again),
                edits=() if again else (edit,),
                subjects=(ref.subject,),
            )


def _template_remedies(case: Case, values: _NewValues) -> Iterator[Remedy]:
    plan = plan_job_with_all_pods(case)
    used: _NewValues = {}
    pods = []
    for pod in plan.pods:
        if replaced := _select_in_pod(values, deepcopy(dict(plan.trial.manifest_at(pod.manifest)))):
            used |= replaced
            pods.append(pod)
    if not pods:
        return
    edit = RecreateObjects(tuple(pod.key for pod in pods), (), partial(_select_in_pod, used))
    of_pods = Remedy(kind=Fix.SELECT_NEW_VALUE, action=_describe(used), edits=(edit,))
    if (of_job := to_job_remedy(case, plan, remedy_naming_pods(of_pods, pods))) is not None:
        yield of_job


def _describe(values: _NewValues) -> str:
    labels = " and ".join(f"{key}={new} instead of {old}" for (key, old), new in values.items())
    return f"select {labels} in"


def _select_in_flavor(values: _NewValues, flavor: Manifest) -> None:
    flavor["spec"]["nodeLabels"] |= {key: new for (key, _), new in values.items()}


def _select_in_pod(values: _NewValues, pod: Manifest) -> _NewValues:
    """Replace the old values in a Pod's selector and required affinity, and return those that it had."""
    selector = pod["spec"].get("nodeSelector") or {}
    affinity = (pod["spec"].get("affinity") or {}).get("nodeAffinity") or {}
    terms = (affinity.get(REQUIRED) or {}).get("nodeSelectorTerms") or ()
    lists = [
        each for term in terms for each in term.get("matchExpressions") or () if each["operator"] == "In"
    ]
    used = {}
    for (key, old), new in values.items():
        if selector.get(key) == old:
            selector[key] = new
            used[key, old] = new
        for each in lists:
            if each["key"] == key and old in each["values"]:
                each["values"] = [new if value == old else value for value in each["values"]]
                used[key, old] = new
    return used
