"""The records of what has gone wrong under the policy `gpu`. The modules beside this one fold them."""

from typing import Final

import msgspec

from ganger.domain.kube.times import SECOND

LONGEST_BACKOFF_US: Final = 300 * SECOND
"""After this time at the latest, a job tries a refusing node again if it cannot do without it."""


def namespace_of(job: str) -> str:
    return job.split("/")[1]


class Refusal(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """`node` has refused Pods of one job `times` in a row, last the Pod `pod` at `at_us`, for `reason`."""

    node: str
    pod: str
    reason: str
    times: int
    at_us: int
    until_us: int
    """Until then the job skips the node. Afterwards it tries the node last."""
    since_us: int = 0
    """Since when the node has refused the job, or other jobs of its namespace."""
    was_late: bool = False
    """Whether other members of the gang were on nodes by then."""
    message: str = ""
    """What the API server has answered to a refused binding."""

    @property
    def backoff_end_us(self) -> int:
        """Until then the job skips the node after a rejection, even if it cannot do without it."""
        return min(self.until_us, self.at_us + LONGEST_BACKOFF_US)


class DeviceErrors(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """The `jobs` whose Pods a kubelet has rejected for their devices since it last admitted such a Pod."""

    jobs: tuple[str, ...] = ()
    times: int = 0
    """How often the node has been closed."""
    until_us: int = 0
    """Until then the node is closed. Afterwards one job may try it."""
    probe: str | None = None
    """The key of the Pod that tries the node. The node is closed until its kubelet answers."""

    @property
    def namespace(self) -> str | None:
        """The one namespace of all `jobs`, to which alone the node is closed; None if there are several."""
        first, *others = set(map(namespace_of, self.jobs))
        return None if others else first


class Pause(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """The preemption or the hold of an entity has been paused `times`, last until `until_us`."""

    times: int = 0
    until_us: int = 0
    victims: tuple[str, ...] = ()
    """The keys of the Pods that the entity has evicted since, without starting. Spared Pods do not count."""
    refilled: tuple[str, ...] = ()
    """The nominated nodes to which another scheduler has added Pods, the latest last."""
    job: str | None = None
    """The controller of a single Pod. Its other Pods share the pause."""


class Setbacks(msgspec.Struct, array_like=True):
    """The values in the fields are frozen."""

    stuck: dict[str, int] = {}
    """Since when each stuck Pod has been stuck, by its key."""
    refusals: dict[str, tuple[Refusal, ...]] = {}
    """By the subject of a job (`refusals.job_of`), the oldest first."""
    device_errors: dict[str, DeviceErrors] = {}
    """By node."""
    preemptions: dict[str, Pause] = {}
    holds: dict[str, Pause] = {}
    """Both by the name of the entity."""

    @property
    def has_refusing_nodes(self) -> bool:
        return bool(self.refusals or self.device_errors)

    def ends(self) -> list[int]:
        """The times at which a node can be tried again, or a pause ends, without an event."""
        if not (self.refusals or self.device_errors or self.preemptions or self.holds):
            return []
        refusals = [each for of_job in self.refusals.values() for each in of_job]
        records = refusals, self.device_errors.values(), self.preemptions.values(), self.holds.values()
        return [
            *(each.until_us for some in records for each in some),
            *(each.backoff_end_us for each in refusals),
        ]

    def copy(self) -> "Setbacks":
        return Setbacks(*map(dict, msgspec.structs.astuple(self)))

    def sorted(self) -> "Setbacks":
        return Setbacks(*(dict(sorted(each.items())) for each in msgspec.structs.astuple(self)))
