"""Decides which findings a short answer leaves out, so that one cause is said once.

A finding is left out only if it is known to end with another finding of the same answer. Looking alike is
not enough: a full queue and full nodes can be two waits. What is known has two sources:

- The check or the outlook has declared it in `ends_with`. A gang lacks a member because a ResourceQuota
  refuses that Pod, so "it has too few Pods" ends with the quota's finding.
- In the reader's words, the later finding has the same cause as an earlier finding.

The messages of other programs are never left out by this: a view quotes them beside the findings.
"""

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from ganger.interpreting.findings.finding import Finding
from ganger.interpreting.findings.shown import ShownFinding


def with_repeats(findings: Sequence[Finding]) -> list[Finding]:
    """Return `findings`, each with the codes of the findings that make it redundant."""
    marked = []
    for finding in findings:
        causes = (each for each in findings if each is not finding and _ends_with(finding, each))
        codes = tuple(each.code for each in causes) if finding.ends_with else ()
        marked.append(finding if codes == finding.repeats else replace(finding, repeats=codes))
    return marked


def _ends_with(finding: Finding, cause: Finding) -> bool:
    if cause.code in finding.ends_with:
        return cause.resource == finding.resource
    return cause.is_blocking and cause.stage in finding.ends_with


def mark_repeats(findings: Iterable[ShownFinding]) -> tuple[ShownFinding, ...]:
    """Set `repeats` also where a finding's words add nothing, as if two stages lack one rack."""
    marked: list[ShownFinding] = []
    for finding in findings:
        shown = (*marked[:1], *(each for each in marked[1:] if each.level == 1 and not each.repeats))
        is_repeated = any(_says_the_same(earlier, finding) for earlier in shown)
        marked.append(replace(finding, repeats=True) if is_repeated else finding)
    return tuple(marked)


def _says_the_same(earlier: ShownFinding, later: ShownFinding) -> bool:
    if later.shortage:
        return later.clauses[0] in earlier.clauses  # the further clauses only explain that count
    return later.summary == earlier.summary
