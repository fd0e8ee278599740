"""An explanation as text: ganger's answer, what others said, then the details."""

from msgspec import UNSET
from rich.text import Text

from ganger.cli.text.lines import FAINT, LABEL, SHORT, Cell, TextLines, listed
from ganger.cli.text.short_answer import add_short_answer
from ganger.cli.text.tree import add_tree
from ganger.cli.text.why_levels import add_look, add_placements, add_preemption
from ganger.domain.explaining.figures import (
    Attempt,
    Eviction,
    Figures,
    QueuePlace,
    Quorum,
    Reason,
    Shape,
    VerdictKind,
    title,
)
from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.kube.readable_amounts import readable_quantity
from ganger.domain.kube.times import without_zeros
from ganger.domain.kube.wording import number_of
from ganger.queries.why.answer.explanation import Brief, Explanation, at_level
from ganger.queries.why.answer.headline import is_in_doubt, quotes_of
from ganger.queries.why.answer.wait_lines import holder_lines, overtakers_line, tried_when, waiting_line

_MOST_NODES = 10


def render_why(explanation: Explanation, *, level: int = 1, searched: bool = True) -> Text:
    """`explanation` as text, with the details of `level`. `searched`: for what would help."""
    text = _page(at_level(explanation, level), level, searched=searched).text()
    text.rstrip()
    return text


def _page(
    explanation: Brief, level: int, *, searched: bool = True, past: bool = False, indent: int = 0
) -> TextLines:
    page = TextLines(indent)
    is_cut = add_short_answer(page, explanation, level=level, past=past, searched=searched)
    if not isinstance(explanation, Explanation):
        return page
    if is_in_doubt(explanation):
        page.gap()
        page.fact("More", ("--level 2 shows all of this answer" if is_cut else "", FAINT))
        _voices(page, explanation)
    elif explanation.job is None:
        page.line("  ", explanation.summary or explanation.note)
        page.gap()
        page.fact("Then" if past else "Now", explanation.note if explanation.summary else "")
    if explanation.job is None or explanation.waiting_since is not None or level > 1:
        _status(page, explanation, past=past)
        _refusal(page, explanation, level)
        _places(page, explanation)
        _capacity(page, explanation)
    if explanation.before is not None:
        page.gap()
        page.add(_page(explanation.before, level, past=True, indent=indent + 2))
    return page


# Status


def _voices(page: TextLines, explanation: Explanation) -> None:
    """What other programs said. A message stays in one line, so that it can be searched for."""
    quotes = quotes_of(explanation)
    for quote, opinion in quotes.items():
        page.fact("Said by", "; ".join(filter(None, (f"{quote.by}, since {quote.since}", opinion))))
        page.fact("", (quote.message, FAINT))
    if quotes or explanation.placed or explanation.before is not None:
        return
    if explanation.rules is UNSET or explanation.hold is not None or explanation.attempt is not None:
        page.fact("Message", (explanation.summary, FAINT))
    elif explanation.waiting_since is not None:
        page.fact("Said by", "nothing is known of what its scheduler says")


def _status(page: TextLines, explanation: Explanation, *, past: bool) -> None:
    in_doubt = is_in_doubt(explanation)
    if (cause := explanation.cause) is not None and (explanation.tree is not None or len(cause.path) > 1):
        names = " > ".join(subject.rpartition("/")[2] for subject in cause.path)
        page.fact("Decided by" if explanation.hold is None else "Gated by", names)
    if in_doubt and not explanation.placed:
        page.fact("Then" if past else "Now", explanation.note)
    if explanation.entity is not None and explanation.entity != explanation.object.subject:
        queued = title(explanation.entity), waiting_line(explanation)
        page.fact("Queued as", ", ".join(filter(None, queued)))
    else:
        page.fact("Waits", waiting_line(explanation))
    for number, holder in enumerate(holder_lines(explanation)):
        page.fact("" if number else "Held by", holder)
    page.fact("Overtaken by", overtakers_line(explanation))
    if explanation.quorum is not None and not explanation.all_ended and not (in_doubt and explanation.placed):
        page.fact("Missing", listed(explanation.quorum.missing))
        page.fact("Members" if explanation.quorum.ready is UNSET else "Groups", _members(explanation.quorum))
    if explanation.line is not None:
        _ahead(page, explanation.line)
    if explanation.lane != "unschedulable":  # there the note is more precise
        page.fact("Tried when", tried_when(explanation.woken_by))
    if explanation.attempt is not None and explanation.before is None:
        page.fact("Attempt", *_attempt(explanation.attempt))
    page.fact("No details", explanation.not_repeated or "")
    if explanation.evicted is not None:
        page.fact("Preempted", _evicted(explanation.evicted))
        page.fact("", (explanation.evicted.message, FAINT))
        page.fact("", explanation.evicted.because)
    if explanation.since is not None and explanation.verdict is not VerdictKind.DELETED:
        scheduled = explanation.object.kind in ("Pod", "PodGroup", "CompositePodGroup")
        page.fact("Since" if scheduled else "Created", without_zeros(explanation.since))


def _evicted(evicted: Eviction) -> str:
    by = title(evicted.by)
    pod = f"Pod {evicted.pod.rpartition('/')[2]} " if evicted.pod else ""
    return f"{pod}by {by} at {without_zeros(evicted.time)}, attempt at position {evicted.attempt_position}"


def _members(quorum: Quorum) -> str:
    """How many members a group has, how many it needs, and how many run or fit."""
    created = _created(quorum)
    if quorum.ready is not UNSET:
        return f"{created}, {quorum.ready} ready, {quorum.on_nodes}"
    running = f"{created}, {quorum.on_nodes}"
    if quorum.placeable is None:
        return running
    more = " more" if quorum.scheduled else ""
    return f"{running}, {quorum.placeable}{more} {number_of(quorum.placeable, 'fits', 'fit')}"


def _created(quorum: Quorum) -> str:
    if quorum.policy != "gang":
        return f"{quorum.created} created (basic policy, 1 is enough)"
    if quorum.created > quorum.min_count:
        return f"{quorum.created} created ({quorum.min_count} needed)"
    return f"{quorum.created} of {quorum.min_count} created"


def _ahead(page: TextLines, line: QueuePlace) -> None:
    if not line.ahead:
        return
    page.fact("Ahead", f"{line.place - 1} of {line.length} in the active queue")
    rows: list[list[Cell]] = [[title(each.entity), (each.because, FAINT)] for each in line.ahead]
    page.columns(rows, align="<<", indent=4)
    if line.place - 1 > len(rows):
        page.line("    ", (f"and {line.place - 1 - len(rows)} more", FAINT))


def _attempt(attempt: Attempt) -> tuple[Cell, ...]:
    same = attempt.findings_position != attempt.position
    found = f", same result as at position {attempt.findings_position}" if same else ""
    return (
        f"{attempt.number} at position {attempt.position}, {without_zeros(attempt.time)}",
        (f" (based on position {attempt.snapshot_position}, {attempt.scheduler}{found})", FAINT),
    )


# Refusal


def _refusal(page: TextLines, explanation: Explanation, level: int) -> None:
    """Why the object does not fit. For a tree, the tables of Pod shapes are on level 2."""
    if explanation.preemption is not None and explanation.preemption.outcome not in explanation.summary:
        page.fact("Preemption", explanation.preemption.outcome)
    if explanation.preemption is not None:
        page.fact("Victims", listed(explanation.preemption.victims))
    if explanation.lean and not any(change.kind == "configure" for change in explanation.would_help):
        page.fact(
            "Would start", "with siblings: lean (each group gets its minimum before any group gets more)"
        )
    if explanation.proof_by is not None:
        waits = explanation.waits_for_victims
        page.fact(
            "Proof",
            f"no placement exists{' until its victims have ended' if waits else ''}: {explanation.proof_by}",
        )
    if explanation.missed:
        spots = listed(tuple(f"{spot.pod} on {spot.node}" for spot in explanation.missed))
        page.fact("Missed", "a placement exists; the scheduler places Pods one by one and does not find it:")
        page.fact("", spots)
    if explanation.tree is not None:
        page.gap()
        target = explanation.group or explanation.object.subject
        add_tree(
            page,
            explanation.tree,
            path=() if explanation.cause is None else explanation.cause.path,
            target=target,
        )
    for shape in _decisive(explanation, level):
        page.gap()
        _shape(page, shape, summary=explanation.summary, brief=explanation.tree is not None and level < 2)
    if explanation.fitted or (explanation.untried and (level > 1 or not _is_beside_cause(explanation))):
        page.gap()
        page.fact("Fit", _names(explanation.fitted))
        page.fact("Not tried", _names(explanation.untried))
    if level > 1:
        _depths(page, explanation)


def _is_beside_cause(explanation: Explanation) -> bool:
    """Whether another group of its tree has decided. Then its row in the tree says that it was not tried."""
    cause, own = explanation.cause, explanation.group or explanation.object.subject
    return explanation.tree is not None and cause is not None and own not in cause.path


def _depths(page: TextLines, explanation: Explanation) -> None:
    """The details of level 2 and 3, for which the decision was repeated."""
    add_placements(page, explanation.placements)
    for look in explanation.looks:
        add_look(page, look)
    for preemption in (
        explanation.preemption,
        None if explanation.evicted is None else explanation.evicted.preemption,
    ):
        if preemption is not None:
            add_preemption(page, preemption)


def _decisive(explanation: Explanation, level: int) -> tuple[Shape, ...]:
    """The shapes to print: in a tree those of the cause, unless a topology domain is the cause."""
    if explanation.cause is None or explanation.tree is None:
        return explanation.shapes
    if level < 2 and explanation.cause.domain is not None:
        return ()
    return tuple(shape for shape in explanation.shapes if shape.pods == explanation.cause.pods)


def _names(names: tuple[str, ...]) -> str:
    return f"{len(names)}: {listed(names)}" if len(names) > 1 else listed(names)


def _shape(page: TextLines, shape: Shape, *, summary: str, brief: bool) -> None:
    """The Pods of one shape. Their message is left out if it is the `summary`, the tables if `brief`."""
    where = f" in {shape.where}" if shape.where else ""
    if len(shape.pods) == 1:
        page.line("  ", (f"{shape.pods[0]} does not fit on any node{where}", LABEL))
    else:
        page.line(
            "  ", (f"{len(shape.pods)} Pods do not fit on any node{where}", LABEL), f": {listed(shape.pods)}"
        )
    if shape.message != summary:
        page.line("    ", shape.message)
    for obstacle in shape.obstacles:
        page.line("    ", obstacle)
    if brief:
        return
    if shape.nodes:
        page.gap()
        headers: list[Cell] = [(head, FAINT) for head in ("nodes", "reason", "filter", "examples")]
        page.columns([headers, *map(_reason, shape.nodes)], align="><<<", indent=4)
    if shape.resources:
        page.gap()
        heads = ["requested", "resource", "free on best node", f"free{where or ' in cluster'}"]
        if elsewhere := any(figures.free_elsewhere is not UNSET for figures in shape.resources):
            heads.append("free on nodes it may not use")
        headers = [(head, FAINT) for head in heads]
        scarce_first = sorted(shape.resources, key=lambda figures: not _is_scarce(figures))
        rows = [_figures(figures, elsewhere=elsewhere) for figures in scarce_first]
        page.columns([headers, *rows], align="><>>>"[: len(heads)], indent=4)


def _reason(reason: Reason) -> list[Cell]:
    more = ", …" if reason.count > len(reason.examples) else ""
    return [str(reason.count), reason.reason, reason.filter, (f"{', '.join(reason.examples)}{more}", FAINT)]


def _figures(figures: Figures, *, elsewhere: bool) -> list[Cell]:
    """The row of one resource; `elsewhere`: also what is free on nodes that the Pod may not use."""
    others = "0" if figures.free_elsewhere is UNSET else figures.free_elsewhere
    quantities = (figures.asked, figures.free_on_best_node, figures.free_in_cluster, others)
    asked, best, in_cluster, others = (readable_quantity(figures.name, each) for each in quantities)
    on_best: Cell = (best, SHORT) if _is_scarce(figures) else best
    return [asked, figures.name, on_best, in_cluster, *([others] if elsewhere else [])]


def _is_scarce(figures: Figures) -> bool:
    """Whether no node has enough of the resource for one Pod."""
    return parse_quantity(figures.free_on_best_node) < parse_quantity(figures.asked)


# Nodes


def _places(page: TextLines, explanation: Explanation) -> None:
    if explanation.object.kind == "Node":
        for place in explanation.bound:
            page.fact("Pods", _names(place.pods))
    elif explanation.object.kind in ("PodGroup", "CompositePodGroup") and explanation.bound:
        page.gap()
        page.line("  ", ("On nodes", LABEL))
        shown = explanation.bound[:_MOST_NODES]
        rows: list[list[Cell]] = [
            [
                f"{place.node} (no longer in the cluster)" if place.gone else place.node,
                str(len(place.pods)),
                (listed(place.pods), FAINT),
            ]
            for place in shown
        ]
        page.columns(rows, align="<><", indent=4)
        if len(explanation.bound) > len(shown):
            page.line("    ", (f"and {len(explanation.bound) - len(shown)} more nodes", FAINT))


def _capacity(page: TextLines, explanation: Explanation) -> None:
    if not explanation.capacity:
        return
    page.gap()
    rows: list[list[Cell]] = [[(head, FAINT) for head in ("resource", "allocatable", "used", "free")]]
    rows += [
        [
            each.name,
            *(readable_quantity(each.name, amount) for amount in (each.allocatable, each.used, each.free)),
        ]
        for each in explanation.capacity
    ]
    page.columns(rows, align="<>>>")
