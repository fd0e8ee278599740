"""The main reason of `why` in one line, for a Kubernetes Event."""

from ganger.domain.findings.phrase import Audience, Ref
from ganger.domain.findings.shown import shown_finding
from ganger.why.case.case import Case
from ganger.why.checks.runner import findings_of
from ganger.worker.cluster import Cluster


def because(cluster: Cluster, subject: str, now: int) -> str:
    """The headline about the Pod or group `subject`; empty if nothing blocks it.

    Whoever can read its namespace reads this, so it names no object of another one. It copies no State and
    searches for no remedy. Only for the thread that writes to `cluster`.
    """
    ref = Ref.of(subject)
    headline = next(
        (each for each in findings_of(Case(cluster, cluster.state, now, ref)) if each.is_blocking), None
    )
    if headline is None:
        return ""
    return shown_finding(headline, Audience.tenant(ref.namespace)).text
