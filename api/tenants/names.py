"""The words of each namespace: those of its own manifests, and those which others wrote about its objects."""

import re
import threading
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from itertools import chain
from typing import Final

import msgspec

from ganger.api.tenants.cluster_wide import (
    KINDS_IN_QUEUES,
    claiming_namespace,
    is_queue,
    is_volume,
    needs_cluster_wide_right,
    queue_named_by,
    texts_choosing_namespaces,
    without_chosen_namespaces,
)
from ganger.api.tenants.common_words import WORD, may_be_name
from ganger.domain.events import ObjectObserved, VerdictObserved
from ganger.domain.kube.kinds import NAMESPACE

CLUSTER_WIDE: Final = ""
"""The owner of the words that concern every user."""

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

    def decode(self) -> dict[str, object]:
        parts = msgspec.structs.asdict(self)
        return {name: msgspec.json.decode(part) for name, part in parts.items() if part}


class _NamingPayload(msgspec.Struct):
    kind: str = ""
    key: str = ""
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


class _OwnerWords:
    """The words in one owner's manifests and messages.

    Each owner has its own size limit, so that one tenant cannot use up the limit of another.
    """

    def __init__(self) -> None:
        self.last_seen = 0
        self.own = BoundedWordSet()
        self.told = BoundedWordSet()
        self.told_alone = BoundedWordSet()

    def add_free_text(self, document: bytes, position: int) -> None:
        """Index the words of all messages and reasons in `document`, which is JSON."""
        if texts := list(map(msgspec.json.decode, _FREE_TEXT.findall(document))):
            self.add_told(texts, position)
            self.told_alone.add(
                self._possible_names_of_others(filter(None, map(WORD.fullmatch, texts))), position
            )

    def add_told(self, texts: Iterable[str], position: int) -> None:
        """Index the words of texts which a sentence can quote."""
        self.told.add(
            self._possible_names_of_others(chain.from_iterable(map(WORD.finditer, texts))), position
        )

    def _possible_names_of_others(self, words: Iterator[re.Match[str]]) -> Iterator[str]:
        return (found[0] for found in words if not self.own.has(found[0]) and may_be_name(found))


class NameIndex:
    """Indexes which owners use which words. Events can be added in any order, and by several threads.

    An owner is a namespace, the subject of a queue, or `CLUSTER_WIDE`. The argument `sees` tells whether the
    user may see a namespace.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._owners: defaultdict[str, _OwnerWords] = defaultdict(_OwnerWords)
        self._users: dict[str, dict[str, int]] = {}
        """By the subject of a volume or a queue: the owners which have used it, with their last positions."""

    def may_see(self, subject: str, sees: Callable[[str], bool]) -> bool:
        """Return whether a user who does not see all namespaces may see an object.

        A volume needs all the namespaces that have claimed it. A queue needs one namespace that has used it,
        or has used a queue below it.
        """
        if needs_cluster_wide_right(subject):
            return False
        if (namespace := namespace_of(subject)) is not None:
            return sees(namespace)
        if is_queue(subject):
            return any(map(sees, self._namespaces_using(subject)))
        return all(map(sees, self._namespaces_using(subject)))

    def is_namespace(self, word: str) -> bool:
        return word != CLUSTER_WIDE and not is_queue(word) and word in self._owners

    def is_cluster_wide_word(self, word: str) -> bool:
        """Return whether the word occurs in the manifest of an object that every user may see."""
        words = self._owners.get(CLUSTER_WIDE)
        return words is not None and words.own.has(word)

    def owners_using_word(self, word: str) -> list[str]:
        return [name for name, words in self._owners.copy().items() if words.own.has(word)]

    def owners_with_message_word(self, word: str, *, alone: bool = False) -> list[str]:
        """Return the owners about whose objects a message may contain the word.

        If `alone` is set, the word must be the whole message.
        """
        return [
            name
            for name, words in self._owners.copy().items()
            if (words.told_alone if alone else words.told).may_have(word)
        ]

    def add_namespace(self, namespace: str, position: int) -> None:
        with self._lock:
            self._words_of(namespace, position)

    def add_messages(self, namespace: str, document: bytes, position: int) -> None:
        """Index the messages and reasons in `document`, which is JSON about an object of `namespace`."""
        with self._lock:
            self._words_of(namespace, position).add_free_text(document, position)

    def add_event(self, line: bytes, position: int) -> None:
        """Index a line of the log. Raises msgspec.DecodeError."""
        event = _decode(line)
        with self._lock:
            home = self._add_subjects(event, position)
            if home != CLUSTER_WIDE and event.type == VerdictObserved.__name__:
                self._words_of(home, position).add_free_text(line, position)
            # An attachment has no namespace, but the name of its volume must stay in that of the claim.
            if event.payload.object is None or needs_cluster_wide_right(event.subjects[0]):
                return
            if event.type == ObjectObserved.__name__:
                self._add_read_object(event.payload, line, position)
            else:
                self._add_manifest(event.subjects[0], event.payload.object, home, position)

    def _add_subjects(self, event: _NamingLine, position: int) -> str:
        """Index the names of the event's objects, and return the event's namespace or `CLUSTER_WIDE`."""
        home = CLUSTER_WIDE
        for subject in (*(f"Pod/{key}" for key in event.payload.victims), *event.subjects):
            if namespace := namespace_of(subject):
                home = namespace
                self._words_of(home, position).own.add(subject.split("/", 2)[1:], position)
            elif is_queue(subject):
                self._add_queue_name(subject, position)
        return home

    def _add_manifest(self, subject: str, manifest: _NamingManifest, home: str, position: int) -> None:
        if is_volume(subject) and (claimant := claiming_namespace(manifest.decode())):
            home = claimant
            self._add_user(subject, home, position)
        words = self._words_of(home, position)
        if home == CLUSTER_WIDE:
            words.own.add(_words_in(manifest.metadata, manifest.spec, manifest.status), position)
        else:
            # The words of its status are not its own: there a scheduler can name objects of other namespaces.
            words.own.add(_words_in(manifest.metadata, manifest.spec), position)
            words.add_free_text(bytes(manifest.status), position)

    def _add_read_object(self, payload: _NamingPayload, line: bytes, position: int) -> None:
        """Index an object that is trimmed to declared fields. Only messages and selectors can name others."""
        manifest = payload.object or _NamingManifest()
        subject = f"{payload.kind.partition('.')[0]}/{payload.key}"
        owner = namespace_of(subject)
        spec = bytes(manifest.spec)
        if owner is None:
            owner = subject if is_queue(subject) else CLUSTER_WIDE
            fields = manifest.decode().get("spec")
            self._words_of(CLUSTER_WIDE, position).add_told(texts_choosing_namespaces(fields), position)
            spec = msgspec.json.encode(without_chosen_namespaces(fields))
        words = self._words_of(owner, position)
        own = _words_in(manifest.metadata, spec, _FREE_TEXT.sub(b"", bytes(manifest.status)))
        missing = _MISSING_HERE.findall(line) if _OF_KUBELET.search(line) else ()
        words.own.add(chain(own, map(bytes.decode, missing)), position)
        words.add_free_text(line, position)
        if payload.kind in KINDS_IN_QUEUES and (queue := queue_named_by(payload.kind, manifest.decode())):
            self._add_user(queue, owner, position)
            if is_queue(owner):  # a cohort need not be an object
                self._add_queue_name(queue, position)

    def _add_queue_name(self, subject: str, position: int) -> None:
        """Hide the name of a queue in all sentences, except from the users who see that queue."""
        names = subject.split("/")[1:]
        self._words_of(subject, position).own.add(names, position)
        self._words_of(CLUSTER_WIDE, position).add_told(names, position)

    def _add_user(self, subject: str, owner: str, position: int) -> None:
        users = self._users.setdefault(subject, {})
        users[owner] = max(users.get(owner, 0), position)

    def _namespaces_using(self, subject: str) -> Iterator[str]:
        """Yield the namespaces which have used an object, also through other queues, even in a cycle."""
        reached = {subject}
        ahead = [subject]
        while ahead:
            for user in sorted(set(self._users.get(ahead.pop(), ())) - reached):
                reached.add(user)
                if is_queue(user):
                    ahead.append(user)
                else:
                    yield user

    def _words_of(self, owner: str, position: int) -> _OwnerWords:
        """Return the words of an owner, and note that it occurs at `position`."""
        words = self._owners[owner]
        words.last_seen = max(words.last_seen, position)
        return words

    def _forget_before(self, position: int) -> None:
        """Drop the words that were last seen before a log position."""
        with self._lock:
            for name, words in self._owners.copy().items():
                if words.last_seen < position:
                    del self._owners[name]
                for each in (words.own, words.told, words.told_alone):
                    each.forget_before(position)
            self._users = {
                subject: left
                for subject, seen in self._users.items()
                if (left := {name: last for name, last in seen.items() if last >= position})
            }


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
                self._dropped_at = max(self._dropped_at or 0, position)
            else:
                self._room -= is_new
                self._seen[word] = max(self._seen.get(word, 0), position)

    def has(self, word: str) -> bool:
        return word[:_LONGEST_WORD] in self._seen

    def may_have(self, word: str) -> bool:
        return self._dropped_at is not None or self.has(word)

    def forget_before(self, position: int) -> None:
        self._seen = {word: last for word, last in self._seen.items() if last >= position}
        if self._dropped_at is not None and self._dropped_at < position:
            self._dropped_at = None
