"""What a store remembers of the damage of each log. It is in the stream's row, which each append reads."""

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace
from sqlalchemy import Connection, bindparam, select, update

from ganger.store.databases.queries import fetch_row
from ganger.store.errors import describe_harmful_damage, describe_harmless_damage
from ganger.store.tables import streams


class Damage(msgspec.Struct, frozen=True, order=True):
    """Damaged events at the positions `first` to `last`. `fault` is that of the first, `found_at` in µs."""

    first: int
    last: int
    found_at: int
    fault: str

    @property
    def positions(self) -> range:
        return range(self.first, self.last + 1)

    def describe(self) -> str:
        return describe_range(self.first, self.last, self.fault)


def describe_range(first: int, last: int, fault: str) -> str:
    others = f", and no event up to position {last} can be used" if last > first else ""
    return f"position {first}: {fault}{others}"


class DamageMark(NamedTuple):
    """The known damage of one log."""

    harm: str | None = None
    """The fault on which the present state rests, or may rest. While there is one, nothing is appended."""
    found: tuple[Damage, ...] = ()
    """The damage that the log still has, in order."""
    removed: tuple[Damage, ...] = ()
    """The damage that prunes and salvages have removed."""

    @property
    def is_damaged(self) -> bool:
        return self.harm is not None or bool(self.found)

    @property
    def first_position(self) -> int | None:
        return self.found[0].first if self.found else None

    def has_position(self, position: int) -> bool:
        return any(position in each.positions for each in self.found)

    def joined_with(self, other: DamageMark) -> DamageMark:
        return self._replace(harm=self.harm or other.harm, found=join_adjacent([*self.found, *other.found]))

    def describe(self, stream: str) -> str:
        """Return the message about a damaged log, with the way out."""
        if self.harm is not None:
            return describe_harmful_damage(stream, self.harm)
        faults = [each.describe() for each in self.found[:_MAX_NAMED]]
        if others := self.found[_MAX_NAMED:]:
            faults.append(f"more damage up to position {others[-1].last}")
        return describe_harmless_damage(stream, "; ".join(faults))


_MAX_NAMED: Final = 3
_MARKS: Final = select(streams.c.name, streams.c.damage, streams.c.found_damage, streams.c.removed_damage)
_MARK: Final = _MARKS.where(streams.c.name == bindparam("stream"))


def join_adjacent(damage: Iterable[Damage]) -> tuple[Damage, ...]:
    """Return the damage in order, with one entry for adjacent positions. It keeps the earliest time."""
    joined: list[Damage] = []
    for each in sorted(damage):
        if joined and each.first <= joined[-1].last + 1:
            known = joined.pop()
            joined.append(
                replace(known, last=max(known.last, each.last), found_at=min(known.found_at, each.found_at))
            )
        else:
            joined.append(each)
    return tuple(joined)


def read_mark(connection: Connection, stream: str) -> DamageMark:
    row = fetch_row(connection, _MARK, stream=stream)
    return DamageMark() if row is None else _decode_mark(*row[1:])


def read_marks_of_damaged_logs(connection: Connection) -> dict[str, DamageMark]:
    query = _MARKS.where(streams.c.damage.is_not(None) | streams.c.found_damage.is_not(None))
    return {row.name: _decode_mark(*row[1:]) for row in connection.execute(query)}


def write_harm(connection: Connection, stream: str, harm: str | None) -> None:
    connection.execute(update(streams).where(streams.c.name == stream).values(damage=harm))


def write_found_damage(connection: Connection, stream: str, found: Sequence[Damage]) -> None:
    connection.execute(update(streams).where(streams.c.name == stream).values(found_damage=_encode(found)))


def write_removed_damage(connection: Connection, stream: str, removed: Sequence[Damage]) -> None:
    own = update(streams).where(streams.c.name == stream)
    connection.execute(own.values(removed_damage=_encode(removed)))


def mark_damage_as_removed(connection: Connection, stream: str, until: int, found: Sequence[Damage]) -> None:
    """Remember that `found`, and the marked damage up to a position, has left the locked stream."""
    mark = read_mark(connection, stream)
    if removed := [each for each in (*found, *mark.found) if each.last <= until]:
        write_removed_damage(connection, stream, join_adjacent([*mark.removed, *removed]))
        write_found_damage(connection, stream, [each for each in mark.found if each.last > until])


def _decode_mark(harm: str | None, found: str | None, removed: str | None) -> DamageMark:
    return DamageMark(harm, _decode(found), _decode(removed))


def _decode(text: str | None) -> tuple[Damage, ...]:
    return () if text is None else msgspec.json.decode(text, type=tuple[Damage, ...])


def _encode(damage: Sequence[Damage]) -> str | None:
    return msgspec.json.encode(damage).decode() if damage else None
