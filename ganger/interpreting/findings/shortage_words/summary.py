"""Says in one sentence what a job lacks."""

from ganger.domain.kube.phrase import Phrase
from ganger.domain.kube.readable_amounts import format_amount_pair
from ganger.domain.kube.resources import POD_LIMIT_FIELD, PODS
from ganger.domain.kube.wording import by_count, plural
from ganger.interpreting.findings.shortage import (
    Horizon,
    NodeShortage,
    Replicas,
    ShortageRow,
    Topology,
    Unit,
)
from ganger.interpreting.findings.shortage_resources import amount_with_name, is_devices, is_host_port
from ganger.interpreting.findings.shortage_words.names import domain_text
from ganger.interpreting.findings.shortage_words.need import amount_text, need_text, with_gpus, with_selector
from ganger.interpreting.findings.shortage_words.room import (
    at_best_suffix,
    domain_room_text,
    only_or_none,
    room_of,
    room_text,
)
from ganger.interpreting.findings.shortage_words.subject import (
    MATCH,
    NEED,
    REQUEST,
    special_subject,
    subject_with_verb,
)
from ganger.interpreting.findings.shortage_words.unusable_nodes import obstacles_text


def describe_shortage(shortage: NodeShortage) -> Phrase:
    """Return the cause in one sentence, such as `it needs 14 nodes with pool=h100, and there are only 12`.

    The only objects that it refers to are the groups that have the need.
    """
    row = shortage.rows[0]
    if not shortage.topology:
        return describe_row(shortage, row)
    topology = shortage.topology[-1]
    if topology.domain is None:
        return _describe_missing_domain(shortage, topology)
    if topology.replicas is not None:
        return (_describe_replicas(shortage, topology, topology.replicas),)
    if topology.is_pinned:
        return describe_row(shortage, row)
    within = ", within" if row.unit is Unit.AMOUNT else " in"
    need = f"{need_text(row, shortage.horizon)}{within} one {topology.noun}"
    best = f"the best {topology.noun}, {topology.domain}, {domain_room_text(row, shortage.horizon)}"
    obstacles = obstacles_text(row, shortage.horizon)
    return (
        *subject_with_verb(shortage, row, NEED),
        f" {need}, and {best}{obstacles and f' because {obstacles}'}",
    )


def describe_row(shortage: NodeShortage, row: ShortageRow) -> Phrase:
    if row.unmet_labels:
        if subject := special_subject(shortage, row, MATCH):
            return (*subject, " no node, because ", row.unmet_labels[0])
        return (row.unmet_labels[0],)
    where = domain_text(shortage)
    if row.is_oversized:
        return (*subject_with_verb(shortage, row, REQUEST), f" {_oversized_text(row, where)}")
    need = need_text(row, shortage.horizon)
    if obstacles := obstacles_text(row, shortage.horizon):
        left = f", so only {room_of(row, shortage.horizon)} can be used" if row.usable else ""
        return (*subject_with_verb(shortage, row, NEED), f" {need}{where}, but {obstacles}{left}")
    return (
        *subject_with_verb(shortage, row, NEED),
        f" {need}{where}, and {room_text(row, shortage.horizon)}",
    )


def _oversized_text(row: ShortageRow, where: str) -> str:
    request = row.requests[row.resource]
    per_pod = " per Pod" if row.needed > 1 else ""
    kind = with_selector(row) or ("" if row.resource in row.gpus else with_gpus(row))
    node = f"node{kind}{where}"
    if not row.largest and row.resource == PODS:
        return f"1 Pod slot{per_pod}, and {POD_LIMIT_FIELD} is missing or 0 on every {node}"
    if row.largest and is_host_port(row.resource):
        return f"{row.resource}, which a DaemonSet uses on every {node}"
    if not row.largest:
        return f"{amount_text(row.resource, request)}{per_pod}, and no {node} has any"
    if request > row.largest:
        asked, largest = format_amount_pair(row.resource, request, row.largest)
        usable = " that it can use" if is_devices(row.resource) else ""
        return f"{asked} {row.resource}{per_pod}, and the largest {node} has only {largest}{usable}"
    asked, left = format_amount_pair(row.resource, request, row.largest_after_daemons)
    wanted = f"{amount_with_name(asked, row.resource)}{per_pod}"
    return f"{wanted}, and the largest {node} has only {left} left after its DaemonSets"


def _describe_missing_domain(shortage: NodeShortage, topology: Topology) -> Phrase:
    who = topology.group.group or topology.group.name or "it"
    if any(row.domains for row in shortage.rows):
        return (who, f" must be in one {topology.noun}, and no {topology.noun} suits all its Pods")
    return (who, f" must be in one {topology.noun}, and its nodes have no value for the label {topology.key}")


def _describe_replicas(shortage: NodeShortage, topology: Topology, replicas: Replicas) -> str:
    needed = len(replicas.groups)
    fitting = len(replicas.fitting)
    later = ""
    if shortage.horizon is Horizon.AT_BEST:
        later = at_best_suffix(fitting, has_endless_jobs=shortage.rows[0].has_endless_jobs)
    if replicas.need_own_domains:
        in_each = need_text(shortage.rows[0], shortage.horizon)
        need = f"{needed} {plural(topology.noun)} that each have {in_each}"
        return f"it needs {need}, and {only_or_none(fitting)} {by_count(fitting or 1, 'does', 'do')}{later}"
    if shortage.horizon is Horizon.IF_EMPTY:
        later = ", even on empty nodes"
    fit = f"{only_or_none(fitting)} {by_count(fitting or 1, 'fits', 'fit')}{later}"
    return f"it needs capacity for {needed} groups, each within one {topology.noun}, and {fit}"
