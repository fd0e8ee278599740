"""Gangs that two labels of their Pods declare, for which a cluster needs no CRD."""

from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME, LABELS_SYSTEM, parse_gang_minimum
from ganger.interpreting.workloads.gang_systems.adapter import ForeignGang, GangSystemAdapter
from ganger.interpreting.workloads.trimming.trimmed_objects import TrimmedPod


class PodLabelGangAdapter(GangSystemAdapter):
    """Reads gangs whose Pods share a name in a label. kube-scheduler starts them one by one."""

    system = LABELS_SYSTEM
    schedules = False

    def gang_name_of(self, pod: TrimmedPod) -> str | None:
        return (pod.metadata.labels or {}).get(GANG_NAME)

    def gang_implied_by(self, pod: TrimmedPod) -> ForeignGang | None:
        """Return a gang with the minimum size in the Pod's label; None if the label is not a number."""
        minimum = parse_gang_minimum((pod.metadata.labels or {}).get(GANG_MINIMUM, ""))
        return None if minimum is None else ForeignGang(minimum)
