"""An explanation as text: ganger's answer, the messages of other components, then the details."""

from msgspec import UNSET
from rich.text import Text

from ganger.cli.console import PIPE, Screen
from ganger.cli.text.lines import FAINT, LABEL, SHORTAGE_STYLE, Cell, TextLines, join_truncated, wrap_lines
from ganger.cli.text.short_answer import (
    LINE_BUDGETS,
    MAX_ANSWER_LINES,
    LineBudget,
    add_causes,
    add_changes,
    add_headline,
    add_quoted_messages,
    add_remedies,
    add_stops,
    add_warnings_after_start,
)
from ganger.cli.text.tables import add_table
from ganger.cli.text.tree import add_group_tree_table, add_short_group_tree
from ganger.cli.text.why_levels import add_node_overview, add_preemption_tables, add_topology_domain_tables
from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.kube.readable_amounts import readable_quantity
from ganger.domain.kube.wording import count_noun
from ganger.interpreting.describing.figures.attempts import Attempt, Figures, Reason, Shape
from ganger.interpreting.describing.figures.groups import Quorum
from ganger.interpreting.describing.figures.preemption import Eviction
from ganger.interpreting.describing.figures.references import format_subject
from ganger.interpreting.describing.figures.rivals import QueuePlace
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.interpreting.findings.codes import Trait
from ganger.why.answer import detail_lines
from ganger.why.answer.explanation import Explanation
from ganger.why.answer.headline import (
    agreement_text_by_quote,
    format_pod_counts,
    headline_of,
    is_stop_told,
    needs_remedies,
    note_not_yet_shown,
    waits_or_may_not_run,
)
from ganger.why.answer.wait_lines import (
    describe_overtakers,
    describe_retry_triggers,
    describe_wait_time_and_attempts,
    format_past_time,
    format_time_or_age,
    resource_user_lines,
)

_MAX_NODES = 10


def render_why(
    explanation: Explanation, *, level: int = 1, searched: bool = True, screen: Screen = PIPE
) -> Text:
    """Format a `ganger why` answer at a detail level. `searched` is False if remedies were not sought."""
    page = TextLines(screen)
    if level == 0:
        _add_headline_only_answer(page, explanation)
    else:
        _add_answer_and_details(page, explanation, level, searched=searched)
    usual = page.scale_line_count(MAX_ANSWER_LINES)
    if level == 1 and (len(page.lines) > usual or waits_or_may_not_run(explanation)):
        whole, left_out = page, 0
        for budget in LINE_BUDGETS:
            page = TextLines(screen)
            left_out = _add_causes_and_remedies(page, explanation, budget, searched=searched)
            if len(page.lines) < usual:
                break
        if page.lines != [line for line in whole.lines if line.plain]:
            remedies = f"{count_noun(left_out, 'more remedy')} and " if left_out else ""
            page.add_field_if_set("More", (f"--level 2 shows {remedies}all details", FAINT))
    text = page.text()
    text.rstrip()
    return text


def _add_headline_only_answer(page: TextLines, answer: Explanation) -> None:
    """Add the headline. For a Pod or a group, also its scheduler's message, unless its cause lies later."""
    add_headline(page, answer)
    if answer.job is None and not (answer.placed and waits_or_may_not_run(answer)):
        _add_scheduler_message(page, answer)
    for gap in answer.not_watched or ():
        page.add_field_if_set("Out of date?", gap)


def _add_scheduler_message(page: TextLines, answer: Explanation) -> None:
    """Add the scheduler's message, or ganger's own status note if there is none."""
    is_quote = bool(answer.summary) and page.screen.is_pipe
    page.add_with_prefix(Text("  "), Text(answer.summary or answer.note), wraps=not is_quote)


def _add_causes_and_remedies(
    page: TextLines, answer: Explanation, budget: LineBudget | None, *, searched: bool, exact: bool = False
) -> int:
    """Add the headline, causes, quoted messages and remedies; return how many remedies did not fit."""
    is_whole = budget is None
    in_doubt, most = waits_or_may_not_run(answer), None if is_whole else page.scale_line_count(2)
    add_headline(page, answer)
    if answer.job is None and not in_doubt:
        _add_scheduler_message(page, answer)
    has_tree = in_doubt and not is_whole and answer.tree is not None and not answer.placed
    add_causes(page, answer, _counts_label_and_text(answer, is_whole=is_whole, has_tree=has_tree), budget)
    is_counted = any(each.shortage for each in answer.findings[:1])  # then the cause names the groups
    if has_tree and not is_counted:
        add_short_group_tree(page, answer)
    is_only_eviction = answer.evicted is not None and answer.job is None and len(answer.stops) == 1
    has_stop_line = (
        bool(answer.stop_summary) and not is_only_eviction and (is_whole or not is_stop_told(answer))
    )
    if has_stop_line:
        add_stops(page, answer, lists_all=exact)
    if in_doubt:
        add_quoted_messages(page, answer if is_whole else answer.before or answer, budget, exact=exact)
    else:
        add_warnings_after_start(page, answer, budget, exact=exact)
    if in_doubt and answer.verdict is VerdictKind.DELETED and not is_whole:
        page.add_labelled_lines("Now", wrap_lines(note_not_yet_shown(answer), page.fact_width, most))
    if answer.evicted is not None and not is_whole and not has_stop_line:
        page.add_labelled(*_eviction_label_and_text(answer, answer.evicted, exact=False))
    page.add_labelled_lines(
        "Out of date?", wrap_lines("; ".join(answer.not_watched or ()), page.fact_width, None)
    )
    needs_help = needs_remedies(answer)
    if needs_help or answer.changes:  # a job that runs again can have the cause of its preemption
        add_changes(page, answer, is_whole=is_whole, exact=exact)
    if not needs_help:
        return 0
    return add_remedies(
        page, answer, is_whole=is_whole, searched=searched, must_fit=budget == LINE_BUDGETS[-1]
    )


def _counts_label_and_text(answer: Explanation, *, is_whole: bool, has_tree: bool) -> tuple[str, str]:
    """Return the line below the headline. For a Pod or group, it has the status if the headline has not."""
    if answer.job is not None:
        return "Pods", format_pod_counts(answer)
    is_waiting = not (answer.placed or answer.is_failed_group)
    status = "" if answer.verdict in headline_of(answer).state or not is_waiting else answer.verdict.value
    if answer.quorum is None or is_whole or has_tree or not is_waiting:
        return "Status", status
    label, members = _member_counts_label_and_text(answer.quorum)
    return label, f"{members} ({status})" if status else members


def _add_answer_and_details(page: TextLines, answer: Explanation, level: int, *, searched: bool) -> None:
    _add_causes_and_remedies(page, answer, None, searched=searched, exact=level > 1)
    page.add_blank_line()
    if level > 1 or answer.job is None or waits_or_may_not_run(answer):
        _add_detail_sections(page, answer, past=False, exact=level > 1)
    if (before := answer.before) is not None:
        then = TextLines(page.screen, indent=2)
        then.add_line((before.object.title, LABEL), f" was {before.verdict} at position {before.at.position}")
        if waits_or_may_not_run(before):
            add_quoted_messages(then, before, None, exact=level > 1)
        else:
            _add_scheduler_message(then, before)
        then.add_blank_line()
        _add_detail_sections(then, before, past=True, exact=level > 1)
        page.add_blank_line()
        page.extend(then)


def _add_detail_sections(page: TextLines, answer: Explanation, *, past: bool, exact: bool) -> None:
    """Add the queue status, why Pods do not fit, and their nodes. `exact` prints timestamps, not ages."""
    if answer.job is None and not waits_or_may_not_run(answer):
        page.add_field_if_set("Then" if past else "Now", answer.note if answer.summary else "")
    _add_queue_and_wait_status(page, answer, past=past, exact=exact)
    _add_no_fit_details(page, answer)
    _add_bound_pods(page, answer)
    _add_capacity_table(page, answer)


# Status


def _add_queue_and_wait_status(page: TextLines, explanation: Explanation, *, past: bool, exact: bool) -> None:
    in_doubt = waits_or_may_not_run(explanation)
    if (cause := explanation.cause) is not None and (explanation.tree is not None or len(cause.path) > 1):
        names = " > ".join(subject.rpartition("/")[2] for subject in cause.path)
        page.add_field_if_set("Decided by" if explanation.hold is None else "Gated by", names)
    if in_doubt and not explanation.placed and (past or not _is_note_in_headline(explanation)):
        page.add_field_if_set("Then" if past else "Now", note_not_yet_shown(explanation))
    if explanation.entity is not None and explanation.entity != explanation.object.subject:
        queued = format_subject(explanation.entity), describe_wait_time_and_attempts(explanation, exact=exact)
        page.add_field_if_set("Queued as", ", ".join(filter(None, queued)))
    else:
        page.add_field_if_set("Waiting", describe_wait_time_and_attempts(explanation, exact=exact))
    page.add_labelled_lines("Used by", resource_user_lines(explanation, exact=exact))
    page.add_field_if_set("Overtaken by", describe_overtakers(explanation, exact=exact))
    if explanation.quorum is not None and not explanation.all_ended and not (in_doubt and explanation.placed):
        page.add_field_if_set("Missing", join_truncated(explanation.quorum.missing))
        page.add_field_if_set(*_member_counts_label_and_text(explanation.quorum))
    if explanation.line is not None:
        _add_jobs_ahead_in_queue(page, explanation.line)
    if explanation.lane != "unschedulable":  # there the note is more precise
        page.add_field_if_set("Retried when", describe_retry_triggers(explanation.woken_by))
    if explanation.attempt is not None and explanation.before is None:
        page.add_field_if_set("Attempt", *_attempt_text_parts(explanation, explanation.attempt, exact=exact))
    page.add_field_if_set("No details", explanation.not_repeated or "")
    if explanation.evicted is not None:
        page.add_field_if_set(*_eviction_label_and_text(explanation, explanation.evicted, exact=exact))
        if explanation.evicted.message:
            page.add_quote("", "", explanation.evicted.message)
        page.add_field_if_set("", explanation.evicted.because)
    if explanation.since is not None and explanation.verdict is not VerdictKind.DELETED:
        page.add_field_if_set(
            detail_lines.label_of_since(explanation),
            format_time_or_age(explanation, explanation.since, exact=exact),
        )


def _is_note_in_headline(answer: Explanation) -> bool:
    """Return True if the note stands below the headline, or describes the gate that the headline names."""
    is_gate_the_cause = any(each.has(Trait.GATE) for each in answer.findings[:1])
    is_about_gate = is_gate_the_cause and answer.verdict is VerdictKind.GATED
    return is_about_gate or answer.note in headline_of(answer).clauses


def _eviction_label_and_text(answer: Explanation, evicted: Eviction, *, exact: bool) -> tuple[str, str]:
    by, at = format_subject(evicted.by), format_past_time(answer, evicted.time, exact=exact)
    if evicted.released:
        return "Released", f"for {by} {at}, because its gang stayed below its minimum"
    pod = f"Pod {evicted.pod.rpartition('/')[2]} " if evicted.pod else ""
    return "Preempted", f"{pod}by {by} {at}, attempt at position {evicted.attempt_position}"


def _member_counts_label_and_text(quorum: Quorum) -> tuple[str, str]:
    created = _describe_created_members(quorum)
    if quorum.ready is not UNSET:
        return "Groups", f"{created}, {quorum.ready} ready, {quorum.on_nodes}"
    return "Members", f"{created}, {quorum.on_nodes}{detail_lines.fitting_members_clause(quorum)}"


def _describe_created_members(quorum: Quorum) -> str:
    if quorum.policy != "gang":
        return f"{quorum.created} created (basic policy, 1 is enough)"
    if quorum.created > quorum.min_count:
        return f"{quorum.created} created ({quorum.min_count} needed)"
    return f"{quorum.created} of {quorum.min_count} created"


def _add_jobs_ahead_in_queue(page: TextLines, position: QueuePlace) -> None:
    if not position.ahead:
        return
    page.add_field_if_set("Ahead", detail_lines.queue_position_text(position))
    rows: list[list[Cell]] = [[format_subject(each.entity), (each.because, FAINT)] for each in position.ahead]
    add_table(page, (), rows, align="<~", indent=4)
    if position.place - 1 > len(rows):
        page.add_line("    ", (f"and {position.place - 1 - len(rows)} more", FAINT))


def _attempt_text_parts(answer: Explanation, attempt: Attempt, *, exact: bool) -> tuple[Cell, ...]:
    when = format_time_or_age(answer, attempt.time, exact=exact)
    return (
        f"{attempt.number} at position {attempt.position}, {when}",
        (f" ({detail_lines.describe_attempt_log_position(attempt)})", FAINT),
    )


# Refusal


def _add_no_fit_details(page: TextLines, explanation: Explanation) -> None:
    if explanation.preemption is not None and explanation.preemption.outcome not in explanation.summary:
        page.add_field_if_set("Preemption", explanation.preemption.outcome)
    if explanation.preemption is not None:
        page.add_field_if_set("Victims", join_truncated(explanation.preemption.victims))
    if explanation.lean and not any(change.kind == "configure" for change in explanation.would_help):
        page.add_field_if_set("Would start", detail_lines.LEAN)
    page.add_field_if_set("Proof", detail_lines.describe_infeasibility(explanation))
    if explanation.missed:
        spots = join_truncated(tuple(f"{spot.pod} on {spot.node}" for spot in explanation.missed))
        page.add_field_if_set("Missed", detail_lines.MISSED)
        page.add_field_if_set("", spots)
    add_group_tree_table(page, explanation)
    printed = "\n".join(
        (explanation.summary, *(each.message for each in agreement_text_by_quote(explanation)))
    )
    for shape in _refused_pod_shapes_to_print(explanation):
        page.add_blank_line()
        _add_why_pods_do_not_fit(page, shape, printed=printed, fitted=len(explanation.fitted))
    if explanation.fitted or explanation.untried:
        page.add_blank_line()
        page.add_field_if_set("Fit", _count_and_names_text(explanation.fitted))
        page.add_field_if_set("Not tried", _count_and_names_text(explanation.untried))
    add_topology_domain_tables(page, explanation.placements)
    for look in explanation.looks:
        add_node_overview(page, look)
    for preemption in (
        explanation.preemption,
        None if explanation.evicted is None else explanation.evicted.preemption,
    ):
        if preemption is not None:
            add_preemption_tables(page, preemption)


def _refused_pod_shapes_to_print(explanation: Explanation) -> tuple[Shape, ...]:
    """Return the sets of identical unschedulable Pods; for nested groups, only the set that blocks them."""
    if explanation.cause is None or explanation.tree is None:
        return explanation.shapes
    return tuple(shape for shape in explanation.shapes if shape.pods == explanation.cause.pods)


def _count_and_names_text(names: tuple[str, ...]) -> str:
    return f"{len(names)}: {join_truncated(names)}" if len(names) > 1 else join_truncated(names)


def _add_why_pods_do_not_fit(page: TextLines, shape: Shape, *, printed: str, fitted: int) -> None:
    """Add why a set of identical Pods does not fit. Skip the scheduler's message if already printed."""
    pods = f": {join_truncated(shape.pods)}" if len(shape.pods) > 1 else ""
    page.add_line("  ", (detail_lines.no_fit_line(shape, join_truncated(shape.pods)), LABEL), pods)
    if shape.message.partition(". ")[0] not in printed:
        page.add_with_prefix(Text("    "), Text(shape.message), wraps=not page.screen.is_pipe)
    for obstacle in shape.obstacles:
        page.add_line("    ", obstacle)
    if shape.nodes:
        page.add_blank_line()
        headers = ("nodes", "reason", "filter", "examples")
        add_table(page, headers, list(map(_filter_reason_row, shape.nodes)), align=">~<~", indent=4)
    if shape.resources:
        page.add_blank_line()
        if fitted:
            page.add_line("    ", f"after placing {count_noun(fitted, 'other member')}:")
        heads = ["requested", "resource", "free on best node", shape.free_heading]
        if elsewhere := shape.has_free_elsewhere:
            heads.append("free on ineligible nodes")
        scarce_first = sorted(shape.resources, key=lambda figures: not _no_node_has_enough(figures))
        rows = [_resource_row(figures, elsewhere=elsewhere) for figures in scarce_first]
        add_table(page, heads, rows, align="><>>>"[: len(heads)], indent=4)


def _filter_reason_row(reason: Reason) -> list[Cell]:
    more = ", …" if reason.count > len(reason.examples) else ""
    return [str(reason.count), reason.reason, reason.filter, (f"{', '.join(reason.examples)}{more}", FAINT)]


def _resource_row(figures: Figures, *, elsewhere: bool) -> list[Cell]:
    """Return a table row of a resource's requested and free amounts; `elsewhere` adds ineligible nodes."""
    others = "0" if figures.free_elsewhere is UNSET else figures.free_elsewhere
    quantities = (figures.asked, figures.free_on_best_node, figures.free_in_cluster, others)
    asked, best, in_cluster, others = (readable_quantity(figures.name, each) for each in quantities)
    on_best: Cell = (best, SHORTAGE_STYLE) if _no_node_has_enough(figures) else best
    return [asked, figures.name, on_best, in_cluster, *([others] if elsewhere else [])]


def _no_node_has_enough(figures: Figures) -> bool:
    return parse_quantity(figures.free_on_best_node) < parse_quantity(figures.asked)


# Nodes


def _add_bound_pods(page: TextLines, explanation: Explanation) -> None:
    if explanation.object.kind == "Node":
        for place in explanation.bound:
            page.add_field_if_set("Pods", _count_and_names_text(place.pods))
    elif explanation.object.kind in ("PodGroup", "CompositePodGroup") and explanation.bound:
        page.add_blank_line()
        page.add_line("  ", ("On nodes", LABEL))
        shown = explanation.bound[:_MAX_NODES]
        rows: list[list[Cell]] = [
            [
                place.node + detail_lines.deleted_node_suffix(place),
                str(len(place.pods)),
                (join_truncated(place.pods), FAINT),
            ]
            for place in shown
        ]
        add_table(page, (), rows, align="~>~", indent=4)
        if len(explanation.bound) > len(shown):
            page.add_line("    ", (f"and {len(explanation.bound) - len(shown)} more nodes", FAINT))


def _add_capacity_table(page: TextLines, explanation: Explanation) -> None:
    if not explanation.capacity:
        return
    page.add_blank_line()
    rows: list[list[Cell]] = [
        [
            each.name,
            *(readable_quantity(each.name, amount) for amount in (each.allocatable, each.used, each.free)),
        ]
        for each in explanation.capacity
    ]
    add_table(page, ("resource", "allocatable", "used", "free"), rows, align="<>>>")
