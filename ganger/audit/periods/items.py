"""The life of a job and its periods, as answers have them."""

import msgspec

from ganger.domain.answers import JsonFields
from ganger.interpreting.findings.finding import Outlook
from ganger.interpreting.workloads.lives.activity import PeriodActivity
from ganger.interpreting.workloads.lives.ending import LifeState


class PeriodCause(JsonFields, msgspec.Struct, frozen=True, kw_only=True):
    """What `why` says at the beginning of a period."""

    position: int
    """The position at which the job was examined."""
    code: str
    """The code of the main finding, such as `scheduling.resources`."""
    outlook: Outlook
    """Whether waiting could be enough."""
    summary: str
    """The cause in one sentence, with the figures of that position."""
    detail: str
    """One further fact of that finding, such as `n3 is cordoned`. Empty if the summary is enough."""


class LifePeriod(JsonFields, msgspec.Struct, frozen=True, kw_only=True):
    """A time in which a job ran, was suspended, or waited with one cause and outlook."""

    activity: PeriodActivity
    """`waiting`, `running` or `suspended`. It is `idle` while it wants no Pods: as a service without
    replicas, or between the success of its Pods and further Pods."""
    position: int
    """The position at which the period began."""
    since: str
    """When it began, in RFC 3339."""
    until: str | None
    """When it ended, in RFC 3339. None while it lasts."""
    rejections: int
    """How often a scheduler rejected the job in this period. In a run, it rejected spare Pods."""
    cause: PeriodCause | None
    """Why the job waited. None if it did not wait, or if ganger cannot tell."""
    blockers: tuple[str, ...]
    """The subjects of the jobs that were in its way, the longest first. A hidden name is `(hidden)`."""
    victims: tuple[str, ...]
    """The subjects of the jobs that lost Pods to it in this period. A hidden name is `(hidden)`."""
    exact: bool
    """False if the cause may have changed unnoticed in this period. The life's `notes` say why."""


class Life(JsonFields, msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """How a job stands, and what it has done since its creation."""

    state: LifeState
    """`waiting`, `running`, `suspended`, `succeeded`, `failed`, `deleted`, or in an observed cluster
    `unknown`. A job that has succeeded or failed keeps that state when it is deleted."""
    waited_seconds: int
    """The length of all periods in which it waited, without `teardownSeconds`."""
    teardown_seconds: int
    """How long it waited after a run, if it ended within 11 minutes of that run. No total counts this."""
    ran_seconds: int
    """The length of all periods in which it ran."""
    periods: tuple[LifePeriod, ...]
    """The periods, the oldest first. Each begins when the one before it ends."""
    notes: tuple[str, ...]
    """Sentences on why some periods are not exact."""
