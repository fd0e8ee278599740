"""Logs in memory, without a store. Events are appended directly, without admission."""

import msgspec

from ganger.domain.findings.phrase import Audience
from ganger.domain.kube.times import SECOND
from ganger.domain.log import events as ev
from ganger.domain.log.envelope import canonical_json
from ganger.domain.scheduling.cycle import decide
from ganger.domain.state.reducer import fold
from ganger.domain.state.state import State
from ganger.testing.manifests import Manifest, key_of
from ganger.why.answer.conclusions import Conclusions, build_explanation
from ganger.why.answer.explanation import Explanation
from ganger.why.explaining.explain import explain, last_attempt_position
from ganger.why.explaining.question import Binding
from ganger.why.explaining.recorded_attempt import RecordedAttempt
from ganger.worker.clocks import VIRTUAL_START_US
from ganger.worker.cycle_worker import count_steps_until_livelock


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


class MemoryLog:
    """A log in memory and its State. Events are appended with the time `now`."""

    def __init__(self, *manifests: Manifest) -> None:
        self.events: list[ev.Event] = []
        self.state = State()
        self.now = VIRTUAL_START_US
        self.add(*manifests)

    def add(self, *manifests: Manifest) -> "MemoryLog":
        """Append an `Added` event, such as PodAdded, for each manifest."""
        return self.append(*map(event_for_manifest, manifests))

    def append(self, *payloads: ev.Payload) -> "MemoryLog":
        first = self.state.position + 1
        events = [ev.Event(first + index, self.now, payload) for index, payload in enumerate(payloads)]
        self.events += events
        fold(self.state, events)
        return self

    def wait(self, seconds: int) -> "MemoryLog":
        """Let time pass."""
        self.now += seconds * SECOND
        return self

    def decide(self) -> "MemoryLog":
        """Make all decisions that are due, and append them."""
        steps = count_steps_until_livelock(self.state)
        while (decision := decide(self.state, self.now)) is not None:
            next(steps)
            self.append(*decision.payloads)
        return self

    def why(self, subject: str) -> Explanation:
        """The explanation of `subject` (`Pod/default/a`)."""
        kind, _, key = subject.partition("/")
        position = last_attempt_position(self.state, kind, key)
        binding = None
        for event in self.events:
            if isinstance(event.payload, ev.PodBound) and event.payload.pod == key:
                binding = Binding(event.position, event.at, event.payload.node)
        if binding is not None:
            position = max(at for at in self._attempt_positions() if at < binding.position)
        attempt = None if position is None else self._recorded_attempt_at(position)
        return build_explanation(
            Conclusions.from_analysis(
                explain(self.state, kind, key, now=self.now, attempt=attempt, binding=binding)
            ),
            Audience(),
        )

    def _attempt_positions(self) -> list[int]:
        return [event.position for event in self.events if isinstance(event.payload, ev.GroupAttempted)]

    def _recorded_attempt_at(self, position: int) -> RecordedAttempt:
        attempt = self.events[position - 1].payload
        assert isinstance(attempt, ev.GroupAttempted)
        findings_position = attempt.same_as or position
        findings = self.events[findings_position - 1].payload
        assert isinstance(findings, ev.GroupAttempted)
        return RecordedAttempt(position, attempt, findings_position, findings)
