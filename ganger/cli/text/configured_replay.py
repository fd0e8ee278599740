"""The result of `replay --config` as text."""

from collections.abc import Iterable, Iterator
from itertools import zip_longest

from rich.text import Text

from ganger.cli.console import Screen
from ganger.cli.text.lines import Cell, TextLines, join_truncated
from ganger.cli.text.tables import add_table
from ganger.domain.kube.times import truncate_to_seconds
from ganger.domain.kube.wording import by_count, count_noun
from ganger.interpreting.describing.figures.references import format_subject
from ganger.whatif.configured_replay import ConfiguredReplay, DecisionDifference
from ganger.whatif.forking.decisions import ForkDecision


def render_configured_replay(result: ConfiguredReplay, whatif_command: str, screen: Screen) -> Text:
    """Return the first decision that differs with both its versions, or else what was compared."""
    page = TextLines(screen)
    if result.difference is not None:
        _add_difference(page, result.difference)
    elif result.complete:
        page.add_line("This configuration changes no decision")
    else:
        page.add_line("A damaged event stopped the replay before it found a decision that differs", hang=4)
    page.add_line(_describe_comparison(result), hang=4)
    for sentence in result.assumed or ():
        page.add_line(sentence, hang=4)
    if result.difference is not None:
        page.add_line("To see what follows from it:")
        page.add_raw_line(Text(f"  {whatif_command}"))
    text = page.text()
    text.rstrip()
    return text


def _add_difference(page: TextLines, difference: DecisionDifference) -> None:
    when = f"{truncate_to_seconds(difference.time)} (position {difference.position})"
    job = format_subject(difference.job)
    page.add_line(f"The first decision that this configuration changes is about {job}, at {when}", hang=4)
    page.add_blank_line()
    sides = difference.without, difference.changed
    without, changed = ([*_describe_decision(each)] for each in sides)
    if without == changed:  # the lists are too short to show it
        without_items, changed_items = (set(_single_effects(each)) for each in sides)
        without += sorted(without_items - changed_items)[:1]
        changed += sorted(changed_items - without_items)[:1]
    rows: list[list[Cell]] = [[*pair] for pair in zip_longest(without, changed, fillvalue="")]
    add_table(page, ("WITH THE LOG'S CONFIGURATION", "WITH THIS CONFIGURATION"), rows, align="~~", indent=0)
    page.add_blank_line()


def _describe_decision(decision: ForkDecision | None) -> Iterator[str]:
    if decision is None:
        yield "does not try it at this time"
        return
    if decision.binds:
        yield f"binds {_pods_and_nodes(decision.binds.items(), 'to')}"
    else:
        yield "rejects it"
    if decision.evicts:
        yield f"evicts {_pods_and_nodes(decision.evicts.items(), 'from')}"
    if nominated := [(pod, node) for pod, node in decision.nominates.items() if node is not None]:
        yield f"nominates {_pods_and_nodes(nominated, 'to')}"
    if ended := len(decision.nominates) - len(nominated):
        yield f"ends the nomination of {count_noun(ended, 'Pod')}"
    if decision.holds:
        yield f"reserves {_list_nodes(each.node for each in decision.holds)}"
    elif decision.holds is not None:
        yield "ends its reservation"


def _single_effects(decision: ForkDecision | None) -> Iterator[str]:
    if decision is None:
        return
    yield from (f"it binds Pod {pod} to {node}" for pod, node in decision.binds.items())
    yield from (f"it evicts Pod {pod}" for pod in decision.evicts)
    yield from (f"it nominates Pod {pod} to {node or 'no node'}" for pod, node in decision.nominates.items())
    yield from (
        f"it reserves {each.node} for {count_noun(each.pods, 'Pod')}" for each in decision.holds or ()
    )


def _pods_and_nodes(places: Iterable[tuple[str, str]], preposition: str) -> str:
    pods, nodes = zip(*places, strict=True)
    return f"{by_count(len(pods), f'Pod {pods[0]}', f'{len(pods)} Pods')} {preposition} {_list_nodes(nodes)}"


def _list_nodes(nodes: Iterable[str]) -> str:
    return join_truncated(sorted(set(nodes)), what="nodes")


def _describe_comparison(result: ConfiguredReplay) -> str:
    first = f"position {result.fork.position}"
    if not result.decisions:
        earlier = "earlier " if result.difference else ""
        return f"No {earlier}decision after {first} binds, evicts, nominates or reserves"
    decisions = f"{count_noun(result.decisions, 'decision')} after {first}"
    are_same = f"{by_count(result.decisions, 'is', 'are')} the same"
    if result.difference is not None:
        return f"Before it, {decisions} {are_same}"
    return f"Up to {truncate_to_seconds(result.until)}, {decisions} {are_same}"
