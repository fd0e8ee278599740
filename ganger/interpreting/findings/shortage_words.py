"""Puts a shortage into words. The terminal, the page, stories and `whatif` all show these sentences."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from ganger.domain.kube.phrase import MAX_SHOWN, Phrase, Private, Ref, RefList, join_first_few
from ganger.domain.kube.readable_amounts import format_amount, format_amount_pair
from ganger.domain.kube.resources import POD_LIMIT_FIELD, PODS
from ganger.domain.kube.wording import by_count, compress_names, count_noun, first_few, plural
from ganger.interpreting.findings.shortage import (
    Choice,
    GangPart,
    Holder,
    Horizon,
    NodeShortage,
    NodesWithTrait,
    Replicas,
    ShortageRow,
    Topology,
    Unit,
)
from ganger.interpreting.findings.shortage_resources import amount_with_name, is_devices, is_host_port

MAX_TRAITS: Final = 4
_MAX_CHARS_OF_OBSTACLES: Final = 60
"""A summary names a second obstacle only if both together are no longer than this."""
_PLURAL_VERBS: Final = {"is": "are", "has": "have", "lacks": "lack", "does": "do"}


class _Verb(NamedTuple):
    singular: str
    plural: str


_MATCH: Final = _Verb("matches", "match")
_NEED: Final = _Verb("needs", "need")
_REQUEST: Final = _Verb("requests", "request")


def describe_shortage(shortage: NodeShortage) -> Phrase:
    """Return the cause in one sentence, such as `it needs 14 nodes with pool=h100, and there are only 12`.

    The only objects that it refers to are the groups that have the need.
    """
    row = shortage.rows[0]
    if not shortage.topology:
        return _describe_row(shortage, row)
    topology = shortage.topology[-1]
    if topology.domain is None:
        return _describe_missing_domain(shortage, topology)
    if topology.replicas is not None:
        return (_describe_replicas(shortage, topology, topology.replicas),)
    if topology.is_pinned:
        return _describe_row(shortage, row)
    within = ", within" if row.unit is Unit.AMOUNT else " in"
    need = f"{_need_text(row, shortage.horizon)}{within} one {topology.noun}"
    best = f"the best {topology.noun}, {topology.domain}, {_domain_room_text(row, shortage.horizon)}"
    obstacles = _obstacles_text(row, shortage.horizon)
    return (*_subject(shortage, row, _NEED), f" {need}, and {best}{obstacles and f' because {obstacles}'}")


def shortage_details(shortage: NodeShortage) -> Iterator[Phrase]:
    """Yield the facts behind `describe_shortage`: the groups, their nodes, and the jobs that use these."""
    for place in shortage.disks:
        yield (place,)
    if shortage.choice is not None:
        yield (_describe_choice(shortage.choice),)
        if shortage.choice.needed == 1:
            yield ("the figures and remedies are for starting just one of them",)
    if shortage.groups:
        yield (f"{_pod_counts_text(shortage.groups)} must start together",)
    for topology in shortage.topology:
        yield from _topology_details(shortage, topology)
    for row in shortage.rows:
        if shortage.topology and shortage.topology[-1].domain is None:
            yield from _domains_of_row(shortage, row)
            continue
        if row is not shortage.rows[0]:
            yield _describe_row(shortage, row)
        yield from _pod_details(shortage, row)
        if row is shortage.rows[0] or row.usable != shortage.rows[0].usable:
            yield from _node_details(shortage, row)
            yield from _holder_details(row.holders)
    for nodes in shortage.unusable_elsewhere[:MAX_TRAITS]:
        yield (f"in {_other_domain_text(shortage)}, {describe_nodes(nodes)}",)
    yield from map(_describe_ruled_out_domain, shortage.ruled_out)
    for group, own in shortage.hopeless:
        yield (f"waiting will not start {group.name}, because ", *describe_shortage(own))


def main_obstacle(shortage: NodeShortage) -> Phrase:
    """Return the first fact about unusable nodes that the summary leaves out; empty if there is none."""
    row = shortage.rows[0]
    obstacles = {*((each,) for each in row.unmet_labels), *_unusable_node_details(row)}
    return next((fact for fact in shortage_details(shortage) if fact in obstacles), ())


def describe_nodes(nodes: NodesWithTrait) -> str:
    """Return a text such as `n[1-3] are cordoned`."""
    verb = by_count(len(nodes.names), nodes.verb, _PLURAL_VERBS[nodes.verb])
    return f"{first_few(compress_names(nodes.names))} {verb} {nodes.trait}"


def at_best_suffix(room: int, *, has_endless_jobs: bool) -> str:
    """Return the words which say that `room` was counted after the running jobs have finished."""
    if not has_endless_jobs:
        return ", even when the running jobs finish"
    return " at best" if room else ""


def runs_until_deleted(count: int) -> str:
    return by_count(count, "runs until it is deleted", "run until they are deleted")


# The need and the room


def _describe_choice(choice: Choice) -> str:
    groups = _part_names(choice.groups)
    if choice.needed == 1:
        return f"{groups} need not wait for each other, but none of them fits"
    return f"it needs any {choice.needed} of the groups {groups}"


def _describe_row(shortage: NodeShortage, row: ShortageRow) -> Phrase:
    if row.unmet_labels:
        if subject := _special_subject(shortage, row, _MATCH):
            return (*subject, " no node, because ", row.unmet_labels[0])
        return (row.unmet_labels[0],)
    where = _domain_text(shortage)
    if row.is_oversized:
        return (*_subject(shortage, row, _REQUEST), f" {_oversized_text(row, where)}")
    need = _need_text(row, shortage.horizon)
    if obstacles := _obstacles_text(row, shortage.horizon):
        left = f", so only {_room_of(row, shortage.horizon)} can be used" if row.usable else ""
        return (*_subject(shortage, row, _NEED), f" {need}{where}, but {obstacles}{left}")
    return (*_subject(shortage, row, _NEED), f" {need}{where}, and {_room_text(row, shortage.horizon)}")


def _subject(shortage: NodeShortage, row: ShortageRow, verb: _Verb) -> Phrase:
    """Return who the row is about, followed by `verb` in the right number."""
    return _special_subject(shortage, row, verb) or (f"it {verb.singular}",)


def _special_subject(shortage: NodeShortage, row: ShortageRow, forms: _Verb) -> Phrase:
    """Return the subject and its verb; nothing if the row is simply about the job."""
    verb, plural_verb = forms
    if shortage.runs_in_turn and row.placed and row.needed == 1:
        return (f"to run one more Pod, it {verb}",)
    if shortage.runs_in_turn:
        return (by_count(row.needed, f"its next Pod {verb}", f"to run all its Pods at once, it {verb}"),)
    part, *others = row.parts
    need_counts_pods = row.unit is Unit.PODS and row.needed > 1 and bool(row.usable)
    if row.has_other_shapes and not (part.name or need_counts_pods or shortage.enclosing_group):
        count = row.parts[part] + (row.placed if shortage.horizon is Horizon.IF_EMPTY else 0)
        return (f"{count} of its Pods {by_count(count, verb, plural_verb)}",)
    if not part.name or (others and (row.is_whole_job or part.role_size)):
        return (shortage.enclosing_group, f" {verb}") if shortage.enclosing_group else ()
    if others and shortage.topology and (group := shortage.topology[-1].group.group):
        return (group, f" {verb}")
    if others:
        return (f"{_part_names(row.parts)} {plural_verb}",)
    if part.role_size:
        return (by_count(part.role_size, f"its {part.name} Pod {verb}", f"its role {part.name} {verb}"),)
    return (part.group or part.name, f" {verb}")


def _oversized_text(row: ShortageRow, where: str) -> str:
    request = row.requests[row.resource]
    per_pod = " per Pod" if row.needed > 1 else ""
    kind = _with_selector(row) or ("" if row.resource in row.gpus else _with_gpus(row))
    node = f"node{kind}{where}"
    if not row.largest and row.resource == PODS:
        return f"1 Pod slot{per_pod}, and {POD_LIMIT_FIELD} is missing or 0 on every {node}"
    if row.largest and is_host_port(row.resource):
        return f"{row.resource}, which a DaemonSet uses on every {node}"
    if not row.largest:
        return f"{_amount_text(row.resource, request)}{per_pod}, and no {node} has any"
    if request > row.largest:
        asked, largest = format_amount_pair(row.resource, request, row.largest)
        usable = " that it can use" if is_devices(row.resource) else ""
        return f"{asked} {row.resource}{per_pod}, and the largest {node} has only {largest}{usable}"
    asked, left = format_amount_pair(row.resource, request, row.largest_after_daemons)
    wanted = f"{amount_with_name(asked, row.resource)}{per_pod}"
    return f"{wanted}, and the largest {node} has only {left} left after its DaemonSets"


def _need_text(row: ShortageRow, horizon: Horizon) -> str:
    """Return what the Pods need. The size of a cluster is compared with all Pods, also those that run."""
    selector = f" ({row.selector})" if row.selector else ""
    if row.unit is Unit.AMOUNT:
        needed, _ = format_amount_pair(row.resource, row.needed, row.room[horizon])
        nodes = f" on nodes with {_amounts_text(row.further_requests)}" if row.further_requests else ""
        return f"{needed} {row.resource} in total{nodes}{selector}"
    requests = _requests_text(row)
    if horizon is Horizon.IF_EMPTY:
        total = row.needed + row.placed
        if row.unit is Unit.NODES:
            return f"{by_count(total, 'a node', f'{total} nodes')}{_with_needed_traits(row)}"
        return f"capacity for {_pods_with(total, 'Pod', requests)}{selector}"
    more = "more " if row.placed else ""
    if row.needed == 1 and not row.beside:
        return f"{'1 more node' if row.placed else 'a node'} with {requests} free{selector}"
    if row.unit is Unit.NODES:
        return f"{count_noun(row.needed, f'{more}node')} with {requests} free{selector}"
    return f"capacity for {_pods_with(row.needed, f'{more}Pod', requests)}{selector}"


def _pods_with(count: int, noun: str, requests: str) -> str:
    return f"{count_noun(count, noun)} with {requests}{by_count(count, '', ' each')}"


def _with_needed_traits(row: ShortageRow) -> str:
    """Return what tells the needed nodes from the others. Every node has every host port."""
    if row.selector:
        return _with_selector(row)
    return _with_gpus(row) if is_host_port(row.resource) else f" with {_requests_text(row)}"


def _room_text(row: ShortageRow, horizon: Horizon) -> str:
    """Return what there is for the need, such as `only 1 is available`."""
    room = _room_of(row, horizon)
    if horizon is Horizon.IF_EMPTY and not row.usable:
        return _none_usable_text(row)
    if horizon is Horizon.IF_EMPTY and row.unit is Unit.NODES and not row.beside:
        total = _count_nodes_as_needed(row)
        if total > room:
            return f"can use only {room} of the {total}"
        return f"there {by_count(room, 'is', 'are')} only {room}"
    if _counts_free_nodes(row, horizon):
        return _free_nodes_text(row, horizon)
    conditions = _conditions_text(row, horizon)
    if row.unit is Unit.AMOUNT:
        return f"the eligible nodes have {_amount_left_text(row, horizon)}{conditions}"
    if horizon is Horizon.NOW:
        return f"{_only(room)} {by_count(room or 1, 'fits', 'fit')}{conditions}"
    return f"{_only(room)} will fit{conditions}"


def _room_of(row: ShortageRow, horizon: Horizon) -> int:
    """Return the room as a reader counts it. That of empty nodes includes the job's own running Pods."""
    return row.room[horizon] + (row.placed if horizon is Horizon.IF_EMPTY else 0)


def _only(count: int) -> str:
    return f"only {count}" if count else "none"


def _counts_free_nodes(row: ShortageRow, horizon: Horizon) -> bool:
    needs_whole_nodes = row.unit is Unit.NODES or (row.unit is Unit.PODS and row.needed == 1)
    return needs_whole_nodes and horizon is not Horizon.IF_EMPTY and not row.beside


def _free_nodes_text(row: ShortageRow, horizon: Horizon) -> str:
    room, is_now = row.room[horizon], horizon is Horizon.NOW
    later = "" if is_now else at_best_suffix(room, has_endless_jobs=row.has_endless_jobs)
    if _names_most_free(row, horizon):
        most, _ = format_amount_pair(row.resource, row.nearest_free, row.requests[row.resource])
        return f"no eligible node {'has' if is_now else 'will have'} more than {most}{later}"
    verb = by_count(room or 1, "is", "are") if is_now else "will be"
    return f"{_only(room)} {verb} available{later}"


def _names_most_free(row: ShortageRow, horizon: Horizon) -> bool:
    """Return True if `nearest_free` alone explains the row. It leaves out nodes that lack other GPUs."""
    has_one_need = len(row.requests | row.further_requests) == 1 and set(row.gpus) <= {row.resource}
    is_only_obstacle = has_one_need and not (row.room[horizon] or row.reserved)
    return is_only_obstacle and bool(row.nearest) and _counts_free_nodes(row, horizon)


def _none_usable_text(row: ShortageRow) -> str:
    count = _count_nodes_as_needed(row)
    if not count:
        return "there is no such node"
    if row.unit is Unit.NODES:
        return by_count(count, "cannot use the only one", f"can use none of the {count}")
    return by_count(count, "cannot use the only suitable node", f"can use none of the {count} suitable nodes")


def _obstacles_text(row: ShortageRow, horizon: Horizon) -> str:
    """Return `n1 is cordoned` if unusable nodes are what the job lacks; otherwise nothing."""
    named = _deciding_obstacles(row, horizon)
    if not named:
        return ""
    others = sum(len(nodes.names) for nodes in _obstacles_of_need(row) if nodes not in named)
    more = f", and {others} more {by_count(others, 'is', 'are')} not eligible" if others else ""
    return " and ".join(map(describe_nodes, named)) + more


def _deciding_obstacles(row: ShortageRow, horizon: Horizon) -> Sequence[NodesWithTrait]:
    """Return the unusable nodes that the row's sentence names, if the job would have enough with all."""
    is_oversized = row.requests[row.resource] > row.largest_after_daemons
    if horizon is not Horizon.IF_EMPTY or is_oversized or row.unmet_labels:
        return ()
    would_be_enough = row.unit is Unit.NODES and _count_nodes_as_needed(row) >= row.needed + row.placed
    if row.usable and (row.beside or not would_be_enough):
        return ()
    largest = sorted(_obstacles_of_need(row), key=lambda nodes: -len(nodes.names))[:2]
    is_short = sum(len(describe_nodes(nodes)) for nodes in largest) <= _MAX_CHARS_OF_OBSTACLES
    return largest if is_short else largest[:1]


def _obstacles_of_need(row: ShortageRow) -> tuple[NodesWithTrait, ...]:
    """Return the unusable nodes that match the words of the need: its selector, or else its requests."""
    return (*row.closed, *row.too_small) if row.selector or is_host_port(row.resource) else row.closed


def _count_nodes_as_needed(row: ShortageRow) -> int:
    return len(row.usable) + sum(len(nodes.names) for nodes in _obstacles_of_need(row))


def _domain_room_text(row: ShortageRow, horizon: Horizon) -> str:
    """Return what follows the name of a domain: `has only 2`, `fits only 5` or `has only 16 free`."""
    room = _room_of(row, horizon)
    if row.unit is Unit.AMOUNT:
        text = f"has {_amount_left_text(row, horizon)}"
    elif row.unit is Unit.PODS or row.beside:
        text = f"fits {_only(room)}"
    else:
        text = f"has {_only(room)}{' that it can use' if row.unusable_count or row.reserved else ''}"
    return text + _conditions_text(row, horizon)


def _amount_left_text(row: ShortageRow, horizon: Horizon) -> str:
    room = _room_of(row, horizon)
    _, amount = format_amount_pair(row.resource, row.needed, room)
    text = f"only {amount}" if room else "none"
    return text if horizon is Horizon.IF_EMPTY else f"{text} free"


def _conditions_text(row: ShortageRow, horizon: Horizon) -> str:
    """Return beside which Pods, and when, the room is counted."""
    text = ""
    if row.beside:
        text += f" next to {_part_names(row.beside) or 'its other Pods'}"
    elif row.has_other_own_pods and horizon is not Horizon.NOW:
        is_in_tree = any(part.group for part in row.parts)
        text += " next to the running Pods of its tree" if is_in_tree else " next to its running Pods"
    if horizon is Horizon.AT_BEST:
        text += at_best_suffix(row.room[horizon], has_endless_jobs=row.has_endless_jobs)
    if horizon is Horizon.IF_EMPTY and row.unit is Unit.PODS:
        text += ", even on empty nodes"
    return text


# Topology


def _describe_missing_domain(shortage: NodeShortage, topology: Topology) -> Phrase:
    who = topology.group.group or topology.group.name or "it"
    if any(row.domains for row in shortage.rows):
        return (who, f" must be in one {topology.noun}, and no {topology.noun} suits all its Pods")
    return (who, f" must be in one {topology.noun}, and its nodes have no value for the label {topology.key}")


def _describe_ruled_out_domain(shortage: NodeShortage) -> Phrase:
    topology, *inner = shortage.topology
    row = shortage.rows[0]
    verdict = "does not work now either" if shortage.horizon is Horizon.NOW and row.usable else "is ruled out"
    opening = f"{topology.noun} {topology.domain} {verdict}, because "
    if inner:
        return (opening, "there ", *describe_shortage(shortage))
    if row.usable:
        room = _domain_room_text(row, shortage.horizon)
        lack = f" {_need_text(row, shortage.horizon)}, and {topology.domain} {room}"
    else:
        unusable = [*map(describe_nodes, (*row.closed, *row.too_small))]
        obstacle = " and ".join(unusable[:MAX_TRAITS]) or f"{topology.domain} has none"
        lack = f" nodes with {row.selector or _requests_text(row)}, and {obstacle}"
    return (opening, *_subject(shortage, row, _NEED), lack)


def _domains_of_row(shortage: NodeShortage, row: ShortageRow) -> Iterator[Phrase]:
    topology = shortage.topology[-1]
    if row.domains:
        noun = by_count(len(row.domains), topology.noun, plural(topology.noun))
        where = f"which it can use only in {noun} {first_few(row.domains)}"
    else:
        where = f"and no such node that it can use is in any {topology.noun}"
    yield (*_subject(shortage, row, _NEED), f" nodes with {row.selector or _requests_text(row)}, {where}")
    yield from _unusable_node_details(row)


def _describe_replicas(shortage: NodeShortage, topology: Topology, replicas: Replicas) -> str:
    needed = len(replicas.groups)
    fitting = len(replicas.fitting)
    later = ""
    if shortage.horizon is Horizon.AT_BEST:
        later = at_best_suffix(fitting, has_endless_jobs=shortage.rows[0].has_endless_jobs)
    if replicas.need_own_domains:
        in_each = _need_text(shortage.rows[0], shortage.horizon)
        need = f"{needed} {plural(topology.noun)} that each have {in_each}"
        return f"it needs {need}, and {_only(fitting)} {by_count(fitting or 1, 'does', 'do')}{later}"
    if shortage.horizon is Horizon.IF_EMPTY:
        later = ", even on empty nodes"
    fit = f"{_only(fitting)} {by_count(fitting or 1, 'fits', 'fit')}{later}"
    return f"it needs capacity for {needed} groups, each within one {topology.noun}, and {fit}"


def describe_pinned_domain(domain: str, *, is_terminating: bool) -> str:
    """Say that the members on nodes leave a group no choice of its domain."""
    if is_terminating:
        return f"its terminating members tie it to {domain} until they are gone"
    return f"members already run in {domain}, so the others must run there, too"


def _topology_details(shortage: NodeShortage, topology: Topology) -> Iterator[Phrase]:
    domain = f"{topology.noun} {topology.domain}"
    innermost = shortage.topology[-1]
    if innermost.is_pinned and topology is not innermost:
        return
    if topology.is_pinned:
        yield (describe_pinned_domain(domain, is_terminating=topology.is_pinned_by_terminating_pods),)
    elif topology is not innermost:
        who = topology.group.group or topology.group.name or "it"
        yield (who, f" must be in one {topology.noun}, and the best one is {topology.domain}")
    if topology.replicas is not None:
        yield from _replica_details(shortage, topology, topology.replicas)
    if topology.passed_over:
        has = by_count(len(topology.passed_over), "has", "have")
        if shortage.horizon is Horizon.NOW:
            room = "more free capacity now, but will not have enough even when the running jobs finish"
        else:
            room = "more free capacity, but would be too small even with nothing else running"
        yield (f"{first_few(topology.passed_over)} {has} {room}",)
    if topology.unlabelled:
        trait = f"no value for the label {topology.key}"
        yield (describe_nodes(NodesWithTrait(topology.unlabelled, "has", trait)),)


def _replica_details(shortage: NodeShortage, topology: Topology, replicas: Replicas) -> Iterator[Phrase]:
    row = shortage.rows[0]
    if not replicas.need_own_domains:
        yield (f"{_part_names(replicas.groups)} each need at least {_need_text(row, shortage.horizon)}",)
    room = _domain_room_text(row, shortage.horizon)
    if not replicas.fitting:
        yield (f"the best {topology.noun}, {topology.domain}, {room}",)
        return
    count = len(replicas.fitting)
    fit = f"{count_noun(count, 'group')} {by_count(count, 'fits', 'fit')}"
    yield (f"{fit} in {first_few(dict.fromkeys(replicas.fitting))}",)
    yield (f"for the next group, the best {topology.noun}, {topology.domain}, {room}",)


def _other_domain_text(shortage: NodeShortage) -> str:
    noun = shortage.topology[-1].noun
    domain, *others = shortage.domains_elsewhere
    return f"another {noun}" if others else f"{noun} {domain}"


def _domain_text(shortage: NodeShortage) -> str:
    return "".join(f" in {each.noun} {each.domain}" for each in shortage.topology[-1:])


# The Pods, their nodes, and the jobs there


def _pod_counts_text(parts: Mapping[GangPart, int]) -> str:
    return _join_names([f"{part.name} ({count_noun(pods, 'Pod')})" for part, pods in parts.items()])


def _pod_details(shortage: NodeShortage, row: ShortageRow) -> Iterator[Phrase]:
    is_one_of_replicas = any(each.replicas for each in shortage.topology)
    if len(row.parts) > 1 and row.parts != shortage.groups and not is_one_of_replicas:
        yield (f"this counts {_pod_counts_text(row.parts)}",)
    if shortage.horizon is Horizon.IF_EMPTY and row.unit is Unit.NODES and row.usable:
        pods = f"each of {_pods_text(row)}"
        yield (f"{pods} requests {_requests_text(row)}, and needs a node of its own",)


def _node_details(shortage: NodeShortage, row: ShortageRow) -> Iterator[Phrase]:
    yield from ((each,) for each in row.unmet_labels[1:])
    if not (row.usable or row.closed) and row.requests[row.resource] > row.largest_after_daemons:
        return
    total = len(row.usable) + row.unusable_count
    if shortage.horizon is Horizon.IF_EMPTY:
        if (count := len(row.usable)) and row.unit is not Unit.NODES:
            usable = by_count(count, "only eligible node is", f"{count} eligible nodes are")
            yield (f"the {usable} {first_few(compress_names(row.usable))}",)
    elif total > 1 and row.in_use:
        verbs = ("is", "are") if shortage.horizon is Horizon.NOW else ("stays", "stay")
        kind = f" that {_selecting_group(row)} selects" if row.selector else _with_gpus(row)
        nodes = f"nodes{kind}{_domain_text(shortage)}"
        unusable = f", and {row.unusable_count} more cannot be used" if row.unusable_count else ""
        share = _share_text(row.in_use, total)
        yield (f"{share} {nodes} {by_count(row.in_use, *verbs)} in use{unusable}",)
    has_replicas = any(each.replicas for each in shortage.topology[-1:])
    yield from _unusable_node_details(row, () if has_replicas else _deciding_obstacles(row, shortage.horizon))
    if row.reserved:
        whom = describe_nominated_pods(shortage.nominated, shortage.daemon_pods) or ("another job",)
        yield (describe_nodes(NodesWithTrait(row.reserved, "has", "capacity reserved for ")), *whom)
    is_in_one_domain = any(not each.is_pinned for each in shortage.topology[-1:])
    if row.nearest and (is_in_one_domain or not _names_most_free(row, shortage.horizon)):
        free, _ = format_amount_pair(row.resource, row.nearest_free, row.requests[row.resource])
        limit = "only" if shortage.horizon is Horizon.NOW else "at best"
        each = " each" if len(row.nearest) > 1 else ""
        trait = f"{limit} {amount_with_name(free, row.resource)} free{each}"
        yield (describe_nodes(NodesWithTrait(row.nearest, "has", trait)),)


def _selecting_group(row: ShortageRow) -> str:
    part, *others = row.parts
    return part.name if part.group and row.has_other_shapes and not others else "it"


def _share_text(count: int, total: int) -> str:
    if count < total:
        return f"{count} of the {total}"
    return "both" if total == 2 else f"all {total}"


def _unusable_node_details(row: ShortageRow, named: Sequence[NodesWithTrait] = ()) -> Iterator[Phrase]:
    """Yield why nodes cannot be used, except for those that the row's sentence has `named`."""
    traits = [nodes for nodes in (*row.closed, *row.too_small) if nodes not in named]
    for nodes in traits[:MAX_TRAITS]:
        yield (describe_nodes(nodes),)
    if others := sorted(name for nodes in traits[MAX_TRAITS:] for name in nodes.names):
        yield (describe_nodes(NodesWithTrait(tuple(others), "is", "unusable for other reasons")),)


def _holder_details(holders: Sequence[Holder]) -> Iterator[Phrase]:
    lines: dict[tuple[str, bool], list[Holder]] = {}
    for holder in holders:
        lines.setdefault((holder.resource, holder.is_service), []).append(holder)
    for (resource, is_service), alike in lines.items():
        what = "Pod slots" if resource == PODS else resource
        verb = "are" if resource == PODS or is_devices(resource) else "is"
        named = [*map(_describe_holder, alike[:MAX_SHOWN]), *[()] * (len(alike) - MAX_SHOWN)]
        lasting = f", which {runs_until_deleted(len(alike))}" if is_service else ""
        yield (f"{what} {verb} used by ", *join_first_few(named), lasting)


def _describe_holder(holder: Holder) -> Phrase:
    amount = format_amount(holder.resource, holder.amount)
    if is_host_port(holder.resource):
        amount = f"on {count_noun(holder.amount, 'node')}"
    if holder.job is None:
        return (f"its own {'terminating ' if holder.is_terminating else ''}Pods ({amount})",)
    return holder.job, Private(holder.job, f" ({amount}{holder.age})", "")


def _pods_text(row: ShortageRow) -> str:
    count = sum(row.parts.values()) + row.placed
    return f"{'its' if row.is_whole_job else 'the'} {by_count(count, 'Pod', f'{count} Pods')}"


def _with_selector(row: ShortageRow) -> str:
    return f" with {row.selector}" if row.selector else ""


def _with_gpus(row: ShortageRow) -> str:
    return f" with {_join_names(row.gpus)}" if row.gpus else ""


def _requests_text(row: ShortageRow) -> str:
    return _amounts_text(row.requests | row.further_requests)


def _amounts_text(amounts: Mapping[str, int]) -> str:
    return _join_names([_amount_text(*each) for each in amounts.items()])


def _amount_text(resource: str, amount: int) -> str:
    if resource == PODS:
        return count_noun(amount, "Pod slot")
    return amount_with_name(format_amount(resource, amount), resource)


def _part_names(parts: Iterable[GangPart]) -> str:
    return _join_names([part.name for part in parts if part.name])


def _join_names(names: Sequence[str]) -> str:
    if 1 < len(names) <= MAX_SHOWN:
        return f"{', '.join(names[:-1])} and {names[-1]}"
    return first_few(names)


def describe_nominated_pods(preemptors: Sequence[Ref], daemon_pods: Sequence[Ref]) -> Phrase:
    """Name the Pods for which capacity is reserved. The phrase is empty if there are none."""
    by_nomination = (RefList(tuple(preemptors)), " after a preemption") if preemptors else ()
    if not daemon_pods:
        return by_nomination
    verbs = by_count(len(daemon_pods), "is pending and belongs", "are pending and belong")
    of_daemon_sets = (RefList(tuple(daemon_pods)), f", which {verbs} to a DaemonSet")
    return (*by_nomination, ", and for ", *of_daemon_sets) if preemptors else of_daemon_sets
