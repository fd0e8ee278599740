"""What `ganger log verify` checks, and prints."""

from collections.abc import Iterable
from contextlib import closing
from pathlib import Path

import msgspec

from ganger.cli.source.flags import add_source_to_hints
from ganger.domain.errors import CorruptLog
from ganger.domain.kube.times import rfc3339
from ganger.exporting.validate_log import validate_log
from ganger.questions.archives import rereadable_path
from ganger.questions.notes import print_note, progress_bar
from ganger.questions.open_cluster import build_caches_or_warn, open_log
from ganger.questions.settings import Settings
from ganger.replay.sources import ArchivedLog
from ganger.store.damage_marks import Damage, describe_range
from ganger.store.errors import BadArchive
from ganger.store.files.archive import parse_header
from ganger.store.files.compression import first_line_of
from ganger.store.repair import verify_and_update_mark
from ganger.tables.unsafe_characters import escape_to_one_line


class DamagedRange(msgspec.Struct, frozen=True, rename="camel"):
    """Damaged events at adjacent positions of a store's log."""

    first: int
    """The position of the first of them."""
    last: int
    """The position of the last of them."""
    found_at: str
    """When the damage was first found."""
    fault: str
    """What is wrong with the first of them."""


class Verification(msgspec.Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True):
    """What the check of a log found."""

    verified: bool
    """Whether the whole log is intact."""
    position: int | None
    """The position of the newest event, or of the damage. None if the damage is not in an event."""
    hash: str | None
    """The hash of the newest event. None if the log is damaged."""
    error: str | None
    """What is damaged. None if the log is intact."""
    refuses_writes: bool = False
    """Whether the present state may rest on the damage, so that the store takes no writes. Left out if
    not."""
    damage: tuple[DamagedRange, ...] = ()
    """All damage of a log in a store. Left out if there is none."""
    removed_damage: tuple[DamagedRange, ...] = ()
    """The damage that prunes and salvages have removed. Left out if there is none."""
    rebuilt_index: str | None = None
    """What was wrong with the index by subject, which was rebuilt. Left out if it was intact."""


def verify_file(file: Path) -> Verification:
    with rereadable_path(file) as path, progress_bar("verifying") as bar:
        header = parse_header(first_line_of(path))  # a file that is no log is wrong use, and not damage
        try:
            validate_log(ArchivedLog(path), lambda done: bar(done, header.last_position))
            head = ArchivedLog(path).head()
        except (BadArchive, CorruptLog) as error:
            return Verification(
                verified=False, position=error.position, hash=None, error=add_source_to_hints(str(error))
            )
    return Verification(verified=True, position=head.position, hash=head.hash.hex(), error=None)


def verify_store(settings: Settings) -> Verification:
    """Verify the stored log, and update its mark. After a repair, build the caches that it has dropped."""
    with open_log(settings) as log:
        last = log.head().position
        try:
            with progress_bar("verifying") as bar:
                found = verify_and_update_mark(log, lambda done: bar(done, last))
        except CorruptLog as error:
            return Verification(
                verified=False,
                position=error.position,
                hash=None,
                error=add_source_to_hints(str(error)),
                refuses_writes=log.read_harm() is not None,
            )
        if found.was_repaired:
            print_note(f"cluster {log.stream!r} is no longer marked as damaged, and accepts writes")
            with closing(log.store.open_writable_twin()) as store:
                build_caches_or_warn(store, [log.stream])
    mark = found.mark
    return Verification(
        verified=not mark.is_damaged,
        position=mark.first_position if mark.is_damaged else found.head.position,
        hash=None if mark.is_damaged else found.head.hash.hex(),
        error=add_source_to_hints(mark.describe(log.stream)) if mark.is_damaged else None,
        refuses_writes=mark.harm is not None,
        damage=_as_ranges(mark.found),
        removed_damage=_as_ranges(mark.removed),
        rebuilt_index=found.rebuilt_index,
    )


def print_verification(found: Verification) -> None:
    if found.error is None:
        print(f"{found.position} {found.hash} verified")
    else:
        print(f"corrupt: {escape_to_one_line(found.error)}")
    if len(found.damage) > 1:
        for each in found.damage:
            print(f"damaged: {_describe_range(each)}")
    for each in found.removed_damage:
        print(f"damaged, and since removed from the log: {_describe_range(each)}")
    if found.rebuilt_index is not None:
        print(f"rebuilt the index, which was damaged: {found.rebuilt_index}")


def _describe_range(damage: DamagedRange) -> str:
    fault = escape_to_one_line(describe_range(damage.first, damage.last, damage.fault))
    return f"{fault} (found at {damage.found_at})"


def _as_ranges(damage: Iterable[Damage]) -> tuple[DamagedRange, ...]:
    return tuple(DamagedRange(each.first, each.last, rfc3339(each.found_at), each.fault) for each in damage)
