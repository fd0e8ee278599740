"""Says in a finding whether ganger agrees with the cluster's scheduler or queue.

To know that, ganger decides again on the State of the refusal, which is costly to load. The cause never
depends on the result, and the outlook only does if the job seems stuck, or if ganger has a doubt.
"""

from collections.abc import Callable

from msgspec.structs import replace

from ganger.interpreting.findings.finding import Finding
from ganger.why.case.case import Case


def with_agreement(case: Case, finding: Finding, compare: Callable[[], bool | None]) -> Finding:
    """Give `finding` the result of `compare`, or leave that call to the outlook.

    It is only put off for a shortage, since a view that shows one runs the checks again for its holders.
    """
    if case.wants_only_cause and finding.shortage is not None:
        return replace(finding, compare=compare)
    return replace(finding, agrees=compare())
