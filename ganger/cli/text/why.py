"""An explanation as text: ganger's answer, what others said, then the details."""

from msgspec import UNSET
from rich.text import Text

from ganger.cli.console import PIPE, Screen
from ganger.cli.text.lines import FAINT, LABEL, SHORT, Cell, TextLines, listed, wrapped
from ganger.cli.text.short_answer import (
    ROOMS,
    USUAL_LINES,
    Room,
    add_causes,
    add_headline,
    add_quotes,
    add_remedies,
)
from ganger.cli.text.tables import add_table
from ganger.cli.text.tree import add_tree
from ganger.cli.text.why_levels import add_look, add_placements, add_preemption
from ganger.domain.describing.figures import (
    Attempt,
    Eviction,
    Figures,
    QueuePlace,
    Quorum,
    Reason,
    Shape,
    VerdictKind,
    format_subject,
)
from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.kube.readable_amounts import readable_quantity
from ganger.domain.kube.wording import count_noun
from ganger.why.answer import detail_lines
from ganger.why.answer.explanation import Explanation
from ganger.why.answer.headline import format_pod_counts, headline_of, needs_explanation, quotes_with_opinions
from ganger.why.answer.wait_lines import (
    describe_overtakers,
    describe_retry_triggers,
    describe_wait,
    format_past_time,
    resource_user_lines,
)

_MOST_NODES = 10


def render_why(
    explanation: Explanation, *, level: int = 1, searched: bool = True, screen: Screen = PIPE
) -> Text:
    """`explanation` as text, with the details of `level`. `searched`: for what would help."""
    page = TextLines(screen)
    if level == 0:
        _add_one_line(page, explanation)
    else:
        _add_whole(page, explanation, level, searched=searched)
    usual = page.scaled(USUAL_LINES)
    if level == 1 and (len(page.lines) > usual or needs_explanation(explanation)):
        whole, left_out = page, 0
        for room in ROOMS:
            page = TextLines(screen)
            left_out = _add_answer(page, explanation, room, searched=searched)
            if len(page.lines) < usual:
                break
        if page.lines != [line for line in whole.lines if line.plain]:
            changes = f"{count_noun(left_out, 'more change')} that would help, and " if left_out else ""
            page.fact("More", (f"--level 2 shows {changes}all details", FAINT))
    text = page.text()
    text.rstrip()
    return text


def _add_one_line(page: TextLines, answer: Explanation) -> None:
    """The headline. For a Pod or a group, also what its scheduler says, or why it does not run."""
    add_headline(page, answer)
    if answer.job is None and answer.placed and needs_explanation(answer):
        page.fact("Because", answer.findings[0].details)
    elif answer.job is None:
        _add_summary(page, answer)
    for gap in answer.not_watched or ():
        page.fact("Out of date?", gap)


def _add_summary(page: TextLines, answer: Explanation) -> None:
    """Add the message of the scheduler, which is a quote, or else the note."""
    is_quote = bool(answer.summary) and page.screen.is_pipe
    page.beside(Text("  "), Text(answer.summary or answer.note), wraps=not is_quote)


def _add_answer(
    page: TextLines, answer: Explanation, room: Room | None, *, searched: bool, exact: bool = False
) -> int:
    """Add what comes before the details; without a `room`, uncut. Returns how many remedies are left out."""
    is_whole = room is None
    in_doubt, most = needs_explanation(answer), None if is_whole else page.scaled(2)
    add_headline(page, answer)
    if answer.job is None and not in_doubt:
        _add_summary(page, answer)
    counts = "Pods", format_pod_counts(answer)
    if answer.job is None and answer.quorum is not None and not (is_whole or answer.placed):
        counts = _members(answer.quorum)
    add_causes(page, answer, counts, room)
    if in_doubt:
        add_quotes(page, answer if is_whole else answer.before or answer, room, exact=exact)
    if in_doubt and answer.verdict is VerdictKind.DELETED and not is_whole:
        page.passage("Now", wrapped(answer.note, page.fact_width, most))
    if answer.evicted is not None and not is_whole:
        page.labelled(*_evicted(answer, answer.evicted, exact=False))
    page.passage("Out of date?", wrapped("; ".join(answer.not_watched or ()), page.fact_width, most))
    if not in_doubt or answer.verdict is VerdictKind.DELETED:
        return 0
    return add_remedies(page, answer, is_whole=is_whole, searched=searched, must_fit=room == ROOMS[-1])


def _add_whole(page: TextLines, answer: Explanation, level: int, *, searched: bool) -> None:
    _add_answer(page, answer, None, searched=searched, exact=level > 1)
    page.gap()
    if level > 1 or answer.job is None or needs_explanation(answer):
        _details(page, answer, past=False, exact=level > 1)
    if (before := answer.before) is not None:
        then = TextLines(page.screen, indent=2)
        then.line((before.object.title, LABEL), f" was {before.verdict} at position {before.at.position}")
        if needs_explanation(before):
            add_quotes(then, before, None, exact=level > 1)
        else:
            _add_summary(then, before)
        then.gap()
        _details(then, before, past=True, exact=level > 1)
        page.gap()
        page.add(then)


def _details(page: TextLines, answer: Explanation, *, past: bool, exact: bool) -> None:
    """Add the details, with `exact` times or with ages."""
    if answer.job is None and not needs_explanation(answer):
        page.fact("Then" if past else "Now", answer.note if answer.summary else "")
    _status(page, answer, past=past, exact=exact)
    _refusal(page, answer)
    _places(page, answer)
    _capacity(page, answer)


# Status


def _status(page: TextLines, explanation: Explanation, *, past: bool, exact: bool) -> None:
    in_doubt = needs_explanation(explanation)
    if (cause := explanation.cause) is not None and (explanation.tree is not None or len(cause.path) > 1):
        names = " > ".join(subject.rpartition("/")[2] for subject in cause.path)
        page.fact("Decided by" if explanation.hold is None else "Gated by", names)
    if (
        in_doubt
        and not explanation.placed
        and (past or explanation.note not in headline_of(explanation).clauses)
    ):
        page.fact("Then" if past else "Now", explanation.note)
    if explanation.entity is not None and explanation.entity != explanation.object.subject:
        queued = format_subject(explanation.entity), describe_wait(explanation, exact=exact)
        page.fact("Queued as", ", ".join(filter(None, queued)))
    else:
        page.fact("Waits", describe_wait(explanation, exact=exact))
    page.passage("Used by", resource_user_lines(explanation, exact=exact))
    page.fact("Overtaken by", describe_overtakers(explanation, exact=exact))
    if explanation.quorum is not None and not explanation.all_ended and not (in_doubt and explanation.placed):
        page.fact("Missing", listed(explanation.quorum.missing))
        page.fact(*_members(explanation.quorum))
    if explanation.line is not None:
        _ahead(page, explanation.line)
    if explanation.lane != "unschedulable":  # there the note is more precise
        page.fact("Tried when", describe_retry_triggers(explanation.woken_by))
    if explanation.attempt is not None and explanation.before is None:
        page.fact("Attempt", *_attempt(explanation, explanation.attempt, exact=exact))
    page.fact("No details", explanation.not_repeated or "")
    if explanation.evicted is not None:
        page.fact(*_evicted(explanation, explanation.evicted, exact=exact))
        if explanation.evicted.message:
            page.quote("", "", explanation.evicted.message)
        page.fact("", explanation.evicted.because)
    if explanation.since is not None and explanation.verdict is not VerdictKind.DELETED:
        scheduled = explanation.object.kind in ("Pod", "PodGroup", "CompositePodGroup")
        page.fact(
            "Since" if scheduled else "Created",
            format_past_time(explanation, explanation.since, exact=exact).removeprefix("at "),
        )


def _evicted(answer: Explanation, evicted: Eviction, *, exact: bool) -> tuple[str, str]:
    by, at = format_subject(evicted.by), format_past_time(answer, evicted.time, exact=exact)
    if evicted.released:
        return "Released", f"for {by} {at}: its gang stayed below its minimum"
    pod = f"Pod {evicted.pod.rpartition('/')[2]} " if evicted.pod else ""
    return "Preempted", f"{pod}by {by} {at}, attempt at position {evicted.attempt_position}"


def _members(quorum: Quorum) -> tuple[str, str]:
    """A label, and how many members a group has, how many it needs, and how many run or fit."""
    created = _created(quorum)
    if quorum.ready is not UNSET:
        return "Groups", f"{created}, {quorum.ready} ready, {quorum.on_nodes}"
    return "Members", f"{created}, {quorum.on_nodes}{detail_lines.fitting_members_clause(quorum)}"


def _created(quorum: Quorum) -> str:
    if quorum.policy != "gang":
        return f"{quorum.created} created (basic policy, 1 is enough)"
    if quorum.created > quorum.min_count:
        return f"{quorum.created} created ({quorum.min_count} needed)"
    return f"{quorum.created} of {quorum.min_count} created"


def _ahead(page: TextLines, line: QueuePlace) -> None:
    if not line.ahead:
        return
    page.fact("Ahead", detail_lines.queue_position_text(line))
    rows: list[list[Cell]] = [[format_subject(each.entity), (each.because, FAINT)] for each in line.ahead]
    add_table(page, (), rows, align="<~", indent=4)
    if line.place - 1 > len(rows):
        page.line("    ", (f"and {line.place - 1 - len(rows)} more", FAINT))


def _attempt(answer: Explanation, attempt: Attempt, *, exact: bool) -> tuple[Cell, ...]:
    when = format_past_time(answer, attempt.time, exact=exact).removeprefix("at ")
    return (
        f"{attempt.number} at position {attempt.position}, {when}",
        (f" ({detail_lines.describe_attempt_basis(attempt)})", FAINT),
    )


# Refusal


def _refusal(page: TextLines, explanation: Explanation) -> None:
    """Why the object does not fit."""
    if explanation.preemption is not None and explanation.preemption.outcome not in explanation.summary:
        page.fact("Preemption", explanation.preemption.outcome)
    if explanation.preemption is not None:
        page.fact("Victims", listed(explanation.preemption.victims))
    if explanation.lean and not any(change.kind == "configure" for change in explanation.would_help):
        page.fact("Would start", detail_lines.LEAN)
    page.fact("Proof", detail_lines.describe_infeasibility(explanation))
    if explanation.missed:
        spots = listed(tuple(f"{spot.pod} on {spot.node}" for spot in explanation.missed))
        page.fact("Missed", detail_lines.MISSED)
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
    said = "\n".join((explanation.summary, *(each.message for each in quotes_with_opinions(explanation))))
    for shape in _decisive(explanation):
        page.gap()
        _shape(page, shape, said=said, fitted=len(explanation.fitted))
    if explanation.fitted or explanation.untried:
        page.gap()
        page.fact("Fit", _names(explanation.fitted))
        page.fact("Not tried", _names(explanation.untried))
    add_placements(page, explanation.placements)
    for look in explanation.looks:
        add_look(page, look)
    for preemption in (
        explanation.preemption,
        None if explanation.evicted is None else explanation.evicted.preemption,
    ):
        if preemption is not None:
            add_preemption(page, preemption)


def _decisive(explanation: Explanation) -> tuple[Shape, ...]:
    """The shapes to print: in a tree those of the cause."""
    if explanation.cause is None or explanation.tree is None:
        return explanation.shapes
    return tuple(shape for shape in explanation.shapes if shape.pods == explanation.cause.pods)


def _names(names: tuple[str, ...]) -> str:
    return f"{len(names)}: {listed(names)}" if len(names) > 1 else listed(names)


def _shape(page: TextLines, shape: Shape, *, said: str, fitted: int) -> None:
    """The Pods of one shape. Their message is left out if its counts were `said` already."""
    pods = f": {listed(shape.pods)}" if len(shape.pods) > 1 else ""
    page.line("  ", (detail_lines.no_fit_line(shape, listed(shape.pods)), LABEL), pods)
    if shape.message.partition(". ")[0] not in said:
        page.beside(Text("    "), Text(shape.message), wraps=not page.screen.is_pipe)
    for obstacle in shape.obstacles:
        page.line("    ", obstacle)
    if shape.nodes:
        page.gap()
        headers = ("nodes", "reason", "filter", "examples")
        add_table(page, headers, list(map(_reason, shape.nodes)), align=">~<~", indent=4)
    if shape.resources:
        page.gap()
        if fitted:
            page.line("    ", f"after placing {count_noun(fitted, 'other member')}:")
        heads = ["requested", "resource", "free on best node", f"free in {shape.where or 'cluster'}"]
        if elsewhere := any(figures.free_elsewhere is not UNSET for figures in shape.resources):
            heads.append("free on nodes it may not use")
        scarce_first = sorted(shape.resources, key=lambda figures: not _is_scarce(figures))
        rows = [_figures(figures, elsewhere=elsewhere) for figures in scarce_first]
        add_table(page, heads, rows, align="><>>>"[: len(heads)], indent=4)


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
                place.node + detail_lines.deleted_node_suffix(place),
                str(len(place.pods)),
                (listed(place.pods), FAINT),
            ]
            for place in shown
        ]
        add_table(page, (), rows, align="~>~", indent=4)
        if len(explanation.bound) > len(shown):
            page.line("    ", (f"and {len(explanation.bound) - len(shown)} more nodes", FAINT))


def _capacity(page: TextLines, explanation: Explanation) -> None:
    if not explanation.capacity:
        return
    page.gap()
    rows: list[list[Cell]] = [
        [
            each.name,
            *(readable_quantity(each.name, amount) for amount in (each.allocatable, each.used, each.free)),
        ]
        for each in explanation.capacity
    ]
    add_table(page, ("resource", "allocatable", "used", "free"), rows, align="<>>>")
