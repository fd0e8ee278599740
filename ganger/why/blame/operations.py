"""The operations in a log."""

from collections.abc import Callable

from ganger.domain.describing.operations import join_changes
from ganger.domain.findings.changes import Operation
from ganger.history.lasting_changes import read_lasting_changes
from ganger.why.blame.grown_services import grown_services
from ganger.why.case.case import Case


def operations_since(case: Case, since: int, stop: Callable[[], None]) -> list[Operation]:
    """Return the operations of all namespaces that have a change after the time `since`, the oldest first."""
    logged = read_lasting_changes(case.cluster, case.state, case.now, stop)
    operations = join_changes([*logged.changes, *grown_services(case, stop)])
    return [each for each in operations if each.changes[-1].at > since]
