"""The words of each namespace: those of its own manifests, and those which others wrote about its objects."""

import re
import threading
from collections import defaultdict
from collections.abc import Iterable, Iterator
from itertools import chain
from typing import Final, Self

import msgspec

from ganger.api.tenants.common_words import WORD, may_be_name
from ganger.domain.findings.phrase import CROSS_NAMESPACE_KINDS, Ref
from ganger.domain.kube.kinds import NAMESPACE, PERSISTENT_VOLUME
from ganger.domain.log.events import ObjectObserved, VerdictObserved
from ganger.domain.workloads.read_kinds.autoscaler_status import STATUS_SUBJECT
from ganger.store.log import EventLog

_EMPTY_JSON: Final = msgspec.Raw(b"")
_FREE_TEXT: Final = re.compile(rb'"(?:message|reason)":("(?>(?:[^"\\]++|\\.)*)")')
_NUMBER_AS_NAME: Final = re.compile(r'"name":"(\d+)"')
_OF_KUBELET: Final = re.compile(rb'"by":"kubelet"|"kind":"PodStatus"')
_MISSING_HERE: Final = re.compile(rb'(?:configmap|secret) \\"([\w.-]+)\\" not found')
"""A kubelet looks for these only in the namespace of the Pod, whose trimmed fields lack their names."""

WORD_BURST: Final = 50_000
WORDS_PER_EVENT: Final = 32
"""The new words that a set takes: at once, and with each event after that."""

_LONGEST_WORD: Final = 253
"""The longest name in Kubernetes. Longer words count as equal if they begin alike."""


class _NamingManifest(msgspec.Struct):
    metadata: msgspec.Raw = _EMPTY_JSON
    spec: msgspec.Raw = _EMPTY_JSON
    status: msgspec.Raw = _EMPTY_JSON


class _NamingPayload(msgspec.Struct):
    object: _NamingManifest | None = None
    victims: tuple[str, ...] = ()


class _NamingLine(msgspec.Struct):
    subjects: tuple[str, ...]
    payload: _NamingPayload
    type: str


_decode = msgspec.json.Decoder(_NamingLine).decode


def namespace_of(subject: str) -> str | None:
    """Return an object's namespace (for a Namespace, its name); None for other cluster-scoped objects."""
    kind, *key = subject.split("/")
    return key[0] if len(key) > 1 or (key and kind == NAMESPACE.name) else None


def needs_cluster_wide_right(subject: str) -> bool:
    """Return whether the object is visible only to users who may see all namespaces.

    False for a PersistentVolume, which the namespaces that claim it may see too.
    """
    if subject == STATUS_SUBJECT:
        return True  # a provider's error can name an account
    kind, slash, _ = subject.partition("/")
    return bool(slash) and kind in CROSS_NAMESPACE_KINDS and kind != PERSISTENT_VOLUME.name


class _NamespaceWords:
    """The words in one namespace's manifests and messages.

    Each namespace has its own size limit, so that one tenant cannot use up the limit of another.
    """

    def __init__(self) -> None:
        self.last_seen = 0
        self.own = BoundedWordSet()
        self.told = BoundedWordSet()
        self.told_alone = BoundedWordSet()

    def add_free_text(self, document: bytes, position: int) -> None:
        """Index the words of all messages and reasons in `document`, which is JSON."""
        if texts := list(map(msgspec.json.decode, _FREE_TEXT.findall(document))):
            self.told.add(
                self._possible_names_of_others(chain.from_iterable(map(WORD.finditer, texts))), position
            )
            self.told_alone.add(
                self._possible_names_of_others(filter(None, map(WORD.fullmatch, texts))), position
            )

    def _possible_names_of_others(self, words: Iterator[re.Match[str]]) -> Iterator[str]:
        return (found[0] for found in words if not self.own.has(found[0]) and may_be_name(found))


class NameIndex:
    """Indexes which namespaces use which words in a log, including deleted objects. `catch_up` fills it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._position = 0
        self._begins_after = 0
        self._shared = BoundedWordSet()
        self._namespaces: defaultdict[str, _NamespaceWords] = defaultdict(_NamespaceWords)
        self._claimants: dict[str, dict[str, int]] = {}

    def catch_up(self, log: EventLog) -> Self:
        """Index the new events of `log`, and return the index."""
        with self._lock:
            if (
                self._begins_after < log.position_before_start()
                and (beginning := log.read_start_with_events()) is not None
            ):
                self._position = max(self._position, beginning.head.position)
                for line in beginning.carried:
                    self._index_event(line)
                self._forget_before(self._begins_after)
                self._begins_after = beginning.head.position
            for event in log.read(self._position):
                self._index_event(event.line)
                self._position = event.position
        return self

    def is_namespace(self, word: str) -> bool:
        return word in self._namespaces

    def is_cluster_wide_word(self, word: str) -> bool:
        """Return whether the word occurs in the manifest of a cluster-scoped object."""
        return self._shared.has(word)

    def namespaces_using_word(self, word: str) -> list[str]:
        return [name for name, words in self._namespaces.copy().items() if words.own.has(word)]

    def namespaces_with_message_word(self, word: str, *, alone: bool = False) -> list[str]:
        """Return the namespaces in which a status message may contain the word.

        If `alone` is set, the word must be the whole message.
        """
        return [
            name
            for name, words in self._namespaces.copy().items()
            if (words.told_alone if alone else words.told).may_have(word)
        ]

    def namespaces_claiming_volume(self, subject: str) -> list[str]:
        """The namespaces which have ever claimed a PersistentVolume."""
        return list(self._claimants.get(subject, ()))

    def _forget_before(self, position: int) -> None:
        """Drop the words that were last seen before a log position.

        The caller passes the position of the previous log pruning, since responses may still need later
        words.
        """
        self._shared.forget_before(position)
        for name, words in self._namespaces.copy().items():
            if words.last_seen < position:
                del self._namespaces[name]
            for each in (words.own, words.told, words.told_alone):
                each.forget_before(position)
        self._claimants = {
            volume: left
            for volume, seen in self._claimants.items()
            if (left := {name: last for name, last in seen.items() if last >= position})
        }

    def _mark_seen_and_get_words(self, namespace: str) -> _NamespaceWords:
        words = self._namespaces[namespace]
        words.last_seen = self._position
        return words

    def _index_event(self, line: bytes) -> None:
        event = _decode(line)
        if home := _claim_ref_namespace(event):
            self._claimants.setdefault(event.subjects[0], {})[home] = self._position
        for subject in (*(f"Pod/{key}" for key in event.payload.victims), *event.subjects):
            if namespace := namespace_of(subject):
                home = namespace
                self._mark_seen_and_get_words(home).own.add(subject.split("/", 2)[1:], self._position)
        if home is not None and event.type == VerdictObserved.__name__:
            self._mark_seen_and_get_words(home).add_free_text(line, self._position)
        # An attachment has no namespace, but the name of its volume must stay in that of the claim.
        if (manifest := event.payload.object) is None or needs_cluster_wide_right(event.subjects[0]):
            return
        if home is None:
            self._shared.add(_words_in(manifest.metadata, manifest.spec, manifest.status), self._position)
        elif event.type == ObjectObserved.__name__:
            # These kinds are trimmed to declared fields. So only a message can name other namespaces.
            own = _words_in(manifest.metadata, manifest.spec, _FREE_TEXT.sub(b"", bytes(manifest.status)))
            missing = _MISSING_HERE.findall(line) if _OF_KUBELET.search(line) else ()
            self._mark_seen_and_get_words(home).own.add(
                chain(own, map(bytes.decode, missing)), self._position
            )
            self._mark_seen_and_get_words(home).add_free_text(line, self._position)
        else:
            # The words of its status are not its own: there a scheduler can name objects of other namespaces.
            self._mark_seen_and_get_words(home).own.add(
                _words_in(manifest.metadata, manifest.spec), self._position
            )
            self._mark_seen_and_get_words(home).add_free_text(bytes(manifest.status), self._position)


def _claim_ref_namespace(event: _NamingLine) -> str | None:
    """The namespace in the `claimRef` of a PersistentVolume."""
    volume = event.payload.object
    if volume is None or not volume.spec or Ref.parse(event.subjects[0]).kind != PERSISTENT_VOLUME.name:
        return None
    return (msgspec.json.decode(volume.spec).get("claimRef") or {}).get("namespace") or None


def _words_in(*parts: msgspec.Raw | bytes) -> Iterator[str]:
    """Yield the words in JSON fragments. Numbers, such as resourceVersions, count only as a `name`.

    Numbers are left out elsewhere because each event brings a new resourceVersion.
    """
    text = b" ".join(parts).decode()
    return chain(_NUMBER_AS_NAME.findall(text), (word for word in WORD.findall(text) if not word.isdecimal()))


class BoundedWordSet:
    """A size-limited set of words with their last log positions. Threads may read while one writes.

    Words over the limit are dropped, and `may_have` is then true for any word. So use `has` to decide to show
    a word, and `may_have` to decide to hide one.
    """

    def __init__(self) -> None:
        self._seen: dict[str, int] = {}
        self._room = WORD_BURST
        self._dropped_at: int | None = None

    def add(self, words: Iterable[str], position: int) -> None:
        """Add the words of one event, in order, as far as the limit allows."""
        self._room = min(self._room + WORDS_PER_EVENT, WORD_BURST)
        for word in (each[:_LONGEST_WORD] for each in words):
            is_new = word not in self._seen
            if is_new and not self._room:
                self._dropped_at = position
            else:
                self._room -= is_new
                self._seen[word] = position

    def has(self, word: str) -> bool:
        return word[:_LONGEST_WORD] in self._seen

    def may_have(self, word: str) -> bool:
        return self._dropped_at is not None or self.has(word)

    def forget_before(self, position: int) -> None:
        self._seen = {word: last for word, last in self._seen.items() if last >= position}
        if self._dropped_at is not None and self._dropped_at < position:
            self._dropped_at = None
