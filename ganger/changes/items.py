"""The answer of `ganger changes`, as its JSON has it."""

import enum
from typing import Final

import msgspec

from ganger.domain.answers import JsonFields
from ganger.interpreting.describing.figures.references import LogMoment
from ganger.why.answer.explanation import BlamedChange, HelpfulChange


class ChangesPart(JsonFields, msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Base of all parts of the answer."""


class JobHarm(enum.StrEnum):
    """How a job was hurt, in the order of a list."""

    CANNOT_START = "cannotStart"
    """It cannot start at the end of the period."""
    STOPPED = "stopped"
    DELETED = "deleted"
    """It waited or ran when its namespace was deleted."""
    COULD_NOT_START = "couldNotStart"
    """It could not start at an earlier time in the period."""
    NEXT_RUN = "nextRunCannotStart"
    IF_SUBMITTED_AGAIN = "cannotStartIfSubmittedAgain"
    """It is not known to repeat, so there may be no next run."""
    WAITS = "waits"
    """It waits at the end of the period, and would start at once without the change."""
    CONTRIBUTED = "contributed"
    """Another operation is blamed for its harm, but this operation could be undone in its place."""


MINOR_HARMS: Final = frozenset((JobHarm.IF_SUBMITTED_AGAIN, JobHarm.WAITS, JobHarm.CONTRIBUTED))
"""They are listed last, and do not alter the exit code."""


class HurtJob(ChangesPart, frozen=True, kw_only=True):
    """A job and its harm. A job that was stopped, and then could not start, has two entries."""

    job: str
    """The subject of the job. For a next run, that of the CronJob or of the last run."""
    harm: JobHarm
    """How the job was hurt."""
    at: LogMoment
    """The moment of the stop or the deletion, or the moment at which the job was tested."""
    cause: str
    """The stop or the main cause, in the words of `why`."""
    detail: str = ""
    """One further fact of that cause, such as `n3 is cordoned`. Empty if the cause is enough."""
    remedy: HelpfulChange | None = None
    """The first remedy of a job that cannot start. Only the answer about one operation has remedies."""
    tested: bool = True
    """False if no trial shows that the change is the cause, as for a webhook that the refusal names."""
    suspects: tuple[BlamedChange, ...] = ()
    """For a job with no change to blame: the untested changes since its last good run."""
    unrecorded_kinds: tuple[str, ...] = ()
    """For a job with no change to blame: the kinds that bear on its cause, and that the record lacks."""
    joint_harm: JobHarm | None = None
    """For the harm `contributed`: the harm that the operations have caused together."""
    together_with: tuple[int, ...] = ()
    """For the harm `contributed`: the positions of the blamed operations that the reader may see."""


class ListedOperation(ChangesPart, frozen=True, kw_only=True):
    """What a person would call one change, such as the retirement of a pool of nodes."""

    position: int | None
    """The position of its first change. None if the reader may not see the objects."""
    since: str
    """The time of its first change, in RFC 3339."""
    until: str
    """The time of its last change, in RFC 3339."""
    writer: str | None
    """The user or the field manager that made it. None if the writer is unknown or hidden."""
    summary: str
    """The operation in words."""
    taken_back: str | None = None
    """When the last of its changes was taken back, in RFC 3339. None if a change is still in effect."""
    hurt: tuple[HurtJob, ...] = ()
    """The jobs that it has hurt."""
    changes: tuple[BlamedChange, ...] = ()
    """Its single changes, the oldest first. Only the answer about one operation has them."""
    tested: bool = True
    """False if ganger cannot judge its effect, or the deadline came first. It may then have hurt any job."""
    is_new_job: bool = False
    """Whether it is the creation of a bare Pod or a gang, which the text does not list as a change."""
    labels: tuple[str, ...] = ()
    """The keys of the labels that it has edited, if it has edited nothing else."""


class SearchProgress(ChangesPart, frozen=True, kw_only=True):
    """How far a server has come with a search that goes on after its answer."""

    step: str
    """What the search examines now, such as `stopped jobs`."""
    done: int
    """How many of these it has examined."""
    total: int
    """How many of these there are; 0 if that is not known. Further steps can follow."""
    asked: int
    """The position that the whole answer must reach. Send it as the parameter `asked` when you ask again."""


class Changes(ChangesPart, frozen=True, kw_only=True):
    """The operations of a period, and the jobs that they have hurt."""

    since: LogMoment
    """The beginning of the period."""
    until: LogMoment
    """The end of the period."""
    any_hurt: bool
    """Whether one of `operations` has hurt a job. A wait does not count, nor a job that does not repeat."""
    operations: tuple[ListedOperation, ...]
    """The operations that have hurt a job, or all if that was asked for. The oldest is first."""
    other_operations: int = 0
    """How many operations are left out, since they have no known victim."""
    untested_operations: int = 0
    """How many operations without a victim were not tested, whether they are listed or left out."""
    is_cut_short: bool = False
    """Whether the deadline has ended the tests. Then no operation without a victim counts as tested."""
    earlier_operations: tuple[ListedOperation, ...] = ()
    """The operations before the period that have hurt a job in it."""
    unexplained: tuple[HurtJob, ...] = ()
    """The jobs and next runs that cannot start at the end of the period, with no change to blame."""
    possibly_hurt: tuple[HurtJob, ...] = ()
    """The jobs with `suspects` that cannot start, or could not for a time. They do not count as harm."""
    unexamined: tuple[str, ...] = ()
    """A sentence for each part that was not examined, as after a deadline. It may hide further harm."""
    notes: tuple[str, ...] = ()
    """Sentences about the answer's limits that hide no harm, such as changes that were recorded late."""
    progress: SearchProgress | None
    """Set if a server goes on with the search. Ask again within a minute to get the whole answer."""
