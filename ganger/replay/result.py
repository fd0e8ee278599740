"""What a replay found."""

import msgspec

from ganger.domain.answers import JsonFields
from ganger.replay.divergence import Divergence
from ganger.replay.snapshot_checker import BadSnapshot


class ReplayResult(
    JsonFields, msgspec.Struct, frozen=True, kw_only=True, rename="camel", tag=True, tag_field="kind"
):
    """What a replay found."""

    same: bool
    """Whether every repeated decision and every compared snapshot is the same as in the log. It is false if
    the log has decisions, and none could be repeated."""
    events: int
    """How many events were replayed."""
    begins_after: int = 0
    """The position before the first event. It is above 0 for a window or a pruned log."""
    head_hash: str
    """The hash of the last event that was checked."""
    attempts: int
    """How many scheduling attempts were repeated."""
    elsewhere: int = 0
    """How many attempts were made by other rules, and are repeated only with `--against-current`."""
    versions: tuple[str, ...] = ()
    """The programs that made the attempts in `elsewhere`."""
    unseen: int = 0
    """How many attempts cannot be repeated, because they are based on a state before the log begins."""
    snapshots: int = 0
    """How many snapshots of the store were compared."""
    bad_snapshots: tuple[BadSnapshot, ...] = ()
    """The snapshots that differ."""
    divergence: Divergence | None = None
    """The first difference from the log, or None."""

    @property
    def differs(self) -> bool:
        """Whether a difference was found. Without one, a result that is not `same` has compared nothing."""
        return self.divergence is not None or bool(self.bad_snapshots)
