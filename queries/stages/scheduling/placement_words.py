"""Words that several checks of placement share."""

from ganger.domain.explaining.explanation import Explanation
from ganger.domain.findings.phrase import Phrase, Ref
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.wording import number_of
from ganger.queries.stages.case import Case


def its_pods(case: Case, number: int, one: str, many: str) -> Phrase:
    """`2 of its 6 Pods do not fit`, where `one` is `does not fit` and `many` is `do not fit`."""
    if case.ref.kind == POD.name:
        return (f"it {one}",)
    total = max(case.job.wanted or 0, sum(not pod.terminal for pod in case.job.pods))
    if number < total:
        return (f"{number} of its {total} Pods {number_of(number, one, many)}",)
    return (number_of(number, f"its Pod {one}", f"its {number} Pods {many}"),)


def cause_clauses(told: Explanation) -> tuple[Phrase, ...]:
    """What decided a refusal. Without a cause, that is the message of the plugin."""
    if told.cause is None:
        return ((told.summary or told.note,),)
    return tuple((clause,) for clause in told.cause.clauses or (told.cause.text,))


def cause_objects(told: Explanation) -> tuple[Ref, ...]:
    return () if told.cause is None else tuple(map(Ref.of, told.cause.objects))
