"""The states that an explained object can be in."""

import enum

FITS_NOW = "it fits now"
"""The first words of a finding for a Pod or gang that was unschedulable, but would fit now."""


class VerdictKind(enum.StrEnum):
    """The state of an object."""

    SCHEDULED = "Scheduled"
    """On a node, or finished; for a group: no member waits."""
    PARTLY_SCHEDULED = "PartlyScheduled"
    """Some members are on nodes, and others wait or are missing for the minimum."""
    PENDING = "Pending"
    """In the queue and not yet tried."""
    GATED = "Gated"
    """Not in the queue until something is created, or a scheduling gate is removed."""
    UNSCHEDULABLE = "Unschedulable"
    """Refused: it did not fit. For a node: it accepts no Pods."""
    WAITING_ON_PREEMPTION = "WaitingOnPreemption"
    """It waits for evicted Pods to end."""
    WAITING_ON_BINDING = "WaitingOnBinding"
    """Its nodes are decided, but a Pod is not bound until its volumes and devices are ready."""
    SCHEDULER_ERROR = "SchedulerError"
    """The attempt failed with an error, which free resources would not fix."""
    DELETED = "Deleted"
    PRESENT = "Present"
    """It exists, and ganger does not place it: a node, a PriorityClass, a Pod of another scheduler."""
