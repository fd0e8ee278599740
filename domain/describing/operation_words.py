"""The one wording of an operation, for `why` and `changes`."""

from ganger.domain.describing.change_words import describe_changes
from ganger.domain.findings.changes import Operation
from ganger.domain.findings.phrase import Phrase


def describe_operation(operation: Operation) -> Phrase:
    """Return a sentence without time, writer and position."""
    return describe_changes(operation.changes)
