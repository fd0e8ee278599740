"""A maximum flow from sources to sinks, kept up while their amounts change. Any link can carry any amount."""

from collections import defaultdict
from collections.abc import Iterable


class Flow:
    """Sources and sinks are numbers. Most changes need one step."""

    def __init__(self) -> None:
        self._links = defaultdict[int, list[int]](list)
        self._unsent: dict[int, int] = {}
        """What each source has left, if that is more than 0."""
        self._room: list[int] = []
        self._received: list[dict[int, int]] = []
        """By sink, then by source."""
        self._total = self._all_room = 0

    def new_sink(self, sources: Iterable[int]) -> int:
        for source in sources:
            self._links[source].append(len(self._room))
        self._room.append(0)
        self._received.append({})
        return len(self._room) - 1

    def add_to_source(self, source: int, amount: int) -> None:
        """`amount` can be negative, down to all that the source has. The same holds for a sink."""
        for sink in self._links[source] if amount < 0 else ():
            lacking = -amount - self._unsent.get(source, 0)
            if lacking <= 0:
                break
            self._send(source, sink, -min(lacking, self._received[sink].get(source, 0)))
        _add(self._unsent, source, amount)

    def add_to_sink(self, sink: int, amount: int) -> None:
        self._room[sink] += amount
        self._all_room += amount
        while self._room[sink] < 0:
            source, received = next(iter(self._received[sink].items()))
            self._send(source, sink, -min(received, -self._room[sink]))

    def most(self) -> int:
        while self._unsent and self._all_room and self._augment():
            pass
        return self._total

    def _send(self, source: int, sink: int, amount: int) -> None:
        _add(self._unsent, source, -amount)
        _add(self._received[sink], source, amount)
        self._room[sink] -= amount
        self._all_room -= amount
        self._total += amount

    def _augment(self) -> bool:
        """Send more along a shortest path, on which other sources change sinks. False if there is none."""
        came_by: dict[int, int | None] = dict.fromkeys(self._unsent)
        came_from: dict[int, int] = {}
        queue = list(came_by)
        for source in queue:
            for sink in self._links[source]:
                if sink in came_from:
                    continue
                came_from[sink] = source
                if self._room[sink]:
                    self._send_along(sink, came_from, came_by)
                    return True
                for other in self._received[sink]:
                    if other not in came_by:
                        came_by[other] = sink
                        queue.append(other)
        return False

    def _send_along(self, last: int, came_from: dict[int, int], came_by: dict[int, int | None]) -> None:
        moves, amount = [(came_from[last], last, 1)], self._room[last]
        while (sink := came_by[source := moves[-1][0]]) is not None:
            amount = min(amount, self._received[sink][source])
            moves += (source, sink, -1), (came_from[sink], sink, 1)
        amount = min(amount, self._unsent[source])
        for source, sink, sign in moves:
            self._send(source, sink, sign * amount)


def _add(amounts: dict[int, int], key: int, amount: int) -> None:
    if total := amounts.get(key, 0) + amount:
        amounts[key] = total
    else:
        amounts.pop(key, None)
