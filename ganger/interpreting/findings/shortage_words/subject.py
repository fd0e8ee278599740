"""Says who has the need, such as `it needs` or `its role worker requests`."""

from typing import Final, NamedTuple

from ganger.domain.kube.phrase import Phrase
from ganger.domain.kube.wording import by_count
from ganger.interpreting.findings.shortage import (
    Horizon,
    NodeShortage,
    ShortageRow,
    Unit,
)
from ganger.interpreting.findings.shortage_words.names import part_names


class Verb(NamedTuple):
    singular: str
    plural: str


MATCH: Final = Verb("matches", "match")
NEED: Final = Verb("needs", "need")
REQUEST: Final = Verb("requests", "request")


def subject_with_verb(shortage: NodeShortage, row: ShortageRow, verb: Verb) -> Phrase:
    """Return who the row is about, followed by `verb` in the right number."""
    return special_subject(shortage, row, verb) or (f"it {verb.singular}",)


def special_subject(shortage: NodeShortage, row: ShortageRow, forms: Verb) -> Phrase:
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
        return (f"{part_names(row.parts)} {plural_verb}",)
    if part.role_size:
        return (by_count(part.role_size, f"its {part.name} Pod {verb}", f"its role {part.name} {verb}"),)
    return (part.group or part.name, f" {verb}")
