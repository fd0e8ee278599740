"""Logs in memory, without a store. Events are appended directly, without admission."""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from datetime import timedelta
from itertools import pairwise
from typing import NamedTuple, Self

import msgspec

from ganger.domain import events as ev
from ganger.domain.cycle import decide
from ganger.domain.events.envelope import SCHEDULER, Draft, canonical_json
from ganger.domain.events.upcasters import encode_event_for_append
from ganger.domain.nodes.plugins.installed import set_plugin_loader
from ganger.domain.reducer import fold
from ganger.domain.state.state import State
from ganger.library.arguments import When
from ganger.library.cluster_questions import ClusterQuestions
from ganger.questions.settings import DEFAULT_CLUSTER
from ganger.store.append import EventBatch
from ganger.store.log import EventLog
from ganger.testing.arguments import to_microseconds
from ganger.testing.manifests import Manifest, key_of
from ganger.worker.clocks import VIRTUAL_START_US, VirtualClock
from ganger.worker.cluster_view import ClusterView
from ganger.worker.cycle_worker import count_steps_until_livelock
from ganger.worker.load_plugins import load_installed_plugin
lazy from ganger.testing.temporary_store import temporary_store
lazy from ganger.why.answer.explanation import Explanation


def event_for_manifest(manifest: Manifest, change: str = "Added") -> ev.Payload:
    """The event for an added or replaced (`Updated`) `manifest`, as admission would write it."""
    stored = {
        **manifest,
        "metadata": {"uid": f"uid-of-{manifest['metadata']['name']}", **manifest["metadata"]},
    }
    fields: Manifest = {"key": key_of(manifest), "object": msgspec.Raw(canonical_json(stored))}
    if manifest["kind"] == "Pod":
        spec = manifest["spec"]
        name = spec.get("schedulingGroup", {}).get("podGroupName")
        fields["group"] = None if name is None else f"{manifest['metadata']['namespace']}/{name}"
        fields["node"] = spec.get("nodeName")
    return ev.PAYLOADS[f"{manifest['kind']}{change}"](**fields)


def draft_of(event: ev.Event, cause: int | None = None) -> Draft:
    """Encode an event for a log. An event that was appended directly gets the actor `test`."""
    return encode_event_for_append(event.payload, actor=event.actor or "test", cause=cause)


class BatchOrigin(NamedTuple):
    """Who has written a batch, and the position of the event that led to it."""

    actor: str = ""
    cause: int | None = None


_NO_ORIGIN = BatchOrigin()


class MemoryLog(ClusterQuestions):
    """A log in memory and its State. Events are appended with the time `now`.

    For each question, the log is copied into a temporary store, so the answer is that of a stored cluster.
    """

    def __init__(self, *manifests: Manifest) -> None:
        set_plugin_loader(load_installed_plugin)
        self.events: list[ev.Event] = []
        self.batches: list[int] = []
        """The position of the first event of each batch."""
        self.notes: tuple[str, ...] = ()
        """What the command would print to standard error for the last question."""
        self.state = State()
        self.now = VIRTUAL_START_US
        self._origins: dict[int, BatchOrigin] = {}
        """By the first position of a batch. `whatif` repeats only the batches of users."""
        self.add(*manifests)

    def add(self, *manifests: Manifest) -> Self:
        """Append an `Added` event, such as PodAdded, for each manifest."""
        return self.append(*map(event_for_manifest, manifests))

    def append(self, *payloads: ev.Payload) -> Self:
        """Append `payloads` as one batch."""
        if not payloads:
            return self
        first = self.state.position + 1
        actor = self._origins.get(first, _NO_ORIGIN).actor
        events = [
            ev.Event(position, self.now, payload, actor, batch=first)
            for position, payload in enumerate(payloads, first)
        ]
        self.batches.append(first)
        self.events += events
        fold(self.state, events)
        return self

    def wait(self, seconds: float | timedelta) -> Self:
        """Move the clock forward, and do nothing else."""
        self.now += to_microseconds(seconds)
        return self

    def decide(self) -> Self:
        """Make all decisions that are due, and append them."""
        steps = count_steps_until_livelock(self.state)
        while (decision := decide(self.state, self.now)) is not None:
            next(steps)
            self._append_as(SCHEDULER, decision.payloads, decision.cause)
        return self

    def why(  # type: ignore[override]  # it takes each call of the base, by position or by `name=`
        self,
        subject: str | None = None,
        *,
        name: str | None = None,
        namespace: str | None = None,
        at: When | None = None,
        level: int = 1,
        deadline: float | None = None,
    ) -> Explanation:
        """Answer as `ClusterQuestions.why`. `subject` is the released name of its argument `name`."""
        names = [each for each in (subject, name) if each is not None]
        if len(names) != 1:
            raise TypeError("why() takes one name, such as 'podgroup/train'")
        return super().why(names[0], namespace=namespace, at=at, level=level, deadline=deadline)

    def encode_batches(self) -> Iterator[EventBatch]:
        """Yield the batches as a store takes them."""
        for first, end in pairwise([*self.batches, len(self.events) + 1]):
            events = self.events[first - 1 : end - 1]
            cause = self._origins.get(first, _NO_ORIGIN).cause
            yield EventBatch(drafts=[draft_of(each, cause) for each in events], at=events[0].at)

    def _append_as(self, actor: str, payloads: Sequence[ev.Payload], cause: int | None = None) -> None:
        if payloads:
            self._origins[self.state.position + 1] = BatchOrigin(actor, cause)
        self.append(*payloads)

    @contextmanager
    def _open_for_question(self) -> Iterator[ClusterView]:
        with temporary_store() as store:
            EventLog(store, DEFAULT_CLUSTER).append_all(self.encode_batches())
            yield ClusterView.open(store, DEFAULT_CLUSTER, clock=VirtualClock(self.now))

    def _keep_notes(self, notes: Iterable[str]) -> None:
        self.notes = tuple(notes)
