"""What preemption can answer to a refusal, as the log has it."""

import enum


class PreemptionAnswer(enum.Enum):
    """The kinds of answers; the values are those of PreemptionFinding."""

    VICTIMS = "victims"
    ONGOING = "ongoing"
    NONE = "none"
    NEVER = "never"
    PAUSED = "paused"
