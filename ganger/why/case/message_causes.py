"""Whether the message of another program names a cause, or only says that something has failed."""

import re
from typing import Final

from ganger.interpreting.findings.finding import Quoted
from ganger.why.case.case import Case
lazy from ganger.interpreting.workloads.gang_systems.registry import is_vague_message
lazy from ganger.interpreting.workloads.reporters.cluster_autoscaler import has_reason

_WORD: Final = re.compile(r"\w(?:[\w.-]*\w)?")
_GANG_RESULT: Final = re.compile(
    r"""(?:minCount|minGroupCount|scheduling policy's minimum threshold) \(\d+\) cannot be satisfied: """
    r"""\d+ scheduled, \d+ \w+"""
    r"""|(?:parent|ancestor) (?:composite )?pod group "[^"]*"|pod group preemption: .*"""
)
"""kube-scheduler's words for a gang that has failed. They count its members, or point to another group."""
_WORDS_WITHOUT_CAUSE: Final = frozenset(
    """
    a an are be been can cannot could for has have is it not of the this to was will yet
    application gang group job pod podgroup pods task workload
    admit admitted create creating reconcile reconciliation schedule scheduled scheduling start sync
    error failed failure internal occurred pending rejected unable unknown unschedulable waiting
    again check details later log logs more retry retrying see
    """.split()
)


def names_cause(case: Case, said: Quoted | None) -> bool:
    """Return False if the message is empty, or has only the job's names and general words for a failure.

    Any other word may be a cause, since ganger cannot know the words of each program.
    """
    if said is None or is_vague_message(said.message) or not has_reason(said.message):
        return False
    job = case.job
    words = set(_WORD.findall(_GANG_RESULT.sub("", said.message).lower())) - _WORDS_WITHOUT_CAUSE
    words -= {case.ref.kind.lower(), case.ref.namespace, case.ref.name}
    words -= {pod.name for pod in job.pods}
    words -= {group.name for group in job.groups}
    return bool(words)
