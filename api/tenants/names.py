"""Which namespaces have ever used a word. This tells whose name it is where a text gives no namespace."""

import re
import threading
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Final, Self, TypeAlias, TypeVar

import msgspec

from ganger.api.tenants.common_words import is_common
from ganger.domain.kube.kinds import NAMESPACE, PERSISTENT_VOLUME, VOLUME_ATTACHMENT
from ganger.domain.log.events import NotUnderstood, VerdictObserved
from ganger.store.log import EventLog

WORD: Final = re.compile(r"\w(?:[\w.-]*\w)?", re.ASCII)
"""A name, a uid, or the value of a label."""

WORDS_AT_ONCE: Final = 50_000
WORDS_AN_EVENT: Final = 32
"""The new words that the manifests of a namespace may add: at once, and with each manifest after that.
The names in subjects and the words of free text are always added, since they must be hidden."""

_Seen: TypeAlias = dict[str, int]
"""Words, each with the position of the index when it last saw the word."""

_Key = TypeVar("_Key")

_LONGEST_WORD: Final = 253
_NOTHING: Final = msgspec.Raw(b"")
_NAME: Final = re.compile(r'"name":"([^"]+)"')
_FREE_TEXT: Final = re.compile(rb'"(?:message|reason)":("(?:[^"\\]|\\.)*")')


class _NamingManifest(msgspec.Struct):
    metadata: msgspec.Raw = _NOTHING
    spec: msgspec.Raw = _NOTHING
    status: msgspec.Raw = _NOTHING


class _NamingPayload(msgspec.Struct):
    object: _NamingManifest | None = None
    victims: tuple[str, ...] = ()


class _NamingLine(msgspec.Struct):
    subjects: tuple[str, ...]
    payload: _NamingPayload
    type: str


_decode = msgspec.json.Decoder(_NamingLine).decode


def namespace_of(subject: str) -> str | None:
    """The namespace which the object is in, or which it is. None for other cluster-wide objects."""
    kind, *key = subject.split("/")
    return key[0] if len(key) > 1 or (key and kind == NAMESPACE.name) else None


def is_volume(subject: str) -> bool:
    """A PersistentVolume has no namespace, but its name and its handle often tell of its claim."""
    return subject.startswith(f"{PERSISTENT_VOLUME.name}/")


def is_attachment(subject: str) -> bool:
    """A VolumeAttachment names a volume, but not the namespace which uses that."""
    return subject.startswith(f"{VOLUME_ATTACHMENT.name}/")


class NameIndex:
    """The words of all manifests in a log, also of deleted objects. It is empty until `caught_up`."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._position = 0
        self._begins_after = 0
        self._allowed: dict[str, int] = {}
        self._words: defaultdict[str | None, _Seen] = defaultdict(dict)
        self._names: _Seen = {}
        self._told: defaultdict[str, _Seen] = defaultdict(dict)
        self._whole_messages: _Seen = {}
        self._claimants: defaultdict[str, _Seen] = defaultdict(dict)

    def caught_up(self, log: EventLog) -> Self:
        """The index, after it has read the events of `log` which are new."""
        with self._lock:
            if self._begins_after < log.begins_after() and (beginning := log.beginning()) is not None:
                self._position = max(self._position, beginning.head.position)
                for line in beginning.carried:
                    self._add(line)
                self._forget_before(self._begins_after)
                self._begins_after = beginning.head.position
            for event in log.read(self._position):
                self._add(event.line)
                self._position = event.position
        return self

    def is_namespace(self, word: str) -> bool:
        return word in self._words

    def is_name(self, word: str) -> bool:
        """Whether a namespace, an object in one, or its owner has this name."""
        return word in self._names

    def namespaces_told(self, word: str) -> list[str]:
        """The namespaces about whose objects others wrote `word`, if that is no common word."""
        return list(self._told.get(word, ()))

    def is_whole_message(self, word: str) -> bool:
        return word in self._whole_messages

    def claimants_of(self, subject: str) -> list[str]:
        """The namespaces which have ever claimed a PersistentVolume."""
        return list(self._claimants.get(subject, ()))

    def namespaces_with(self, word: str) -> list[str | None]:
        """The namespaces which have used `word`. None stands for cluster-wide objects."""
        return [namespace for namespace, words in self._words.copy().items() if word in words]

    def _forget_before(self, position: int) -> None:
        """Drop what an earlier prune has removed. An answer on its way can still have that of the last one.

        Other threads read without the lock, so no dictionary is emptied in place.
        """
        self._words = _each_since(self._words, position)
        self._names = _since(self._names, position)
        self._told = _each_since(self._told, position)
        self._whole_messages = _since(self._whole_messages, position)
        self._claimants = _each_since(self._claimants, position)
        self._allowed.clear()

    def _see(self, seen: _Seen, words: Iterable[str]) -> None:
        seen.update(dict.fromkeys(words, self._position))

    def _add(self, line: bytes) -> None:
        event = _decode(line)
        home = _claiming_namespace(event)
        for subject in (*event.subjects, *(f"Pod/{key}" for key in event.payload.victims)):
            namespace, key = namespace_of(subject), subject.split("/")[1:]
            if namespace is None and event.type == NotUnderstood.__name__:
                continue  # it can be the volume of a tenant
            if is_volume(subject):
                if event.payload.object is None:
                    continue
                namespace = home
                self._see(self._claimants[subject], filter(None, [home]))
            self._see(self._words[namespace], key)
            if namespace is not None:
                home = namespace
                self._see(self._names, key)
        if home is not None and event.type == VerdictObserved.__name__:
            self._add_free_text(home, line)
        # An attachment has no namespace, but the name of its volume must stay in that of the claim.
        if (manifest := event.payload.object) is None or is_attachment(event.subjects[0]):
            return
        if home is None:
            self._see(self._words[home], _words_in(manifest.metadata, manifest.spec, manifest.status))
        else:
            self._add_manifest(home, manifest)

    def _add_manifest(self, namespace: str, manifest: _NamingManifest) -> None:
        """The words of its status are not its own: there a scheduler can name objects of other namespaces."""
        known = self._words[namespace]
        allowed = min(self._allowed.get(namespace, WORDS_AT_ONCE) + WORDS_AN_EVENT, WORDS_AT_ONCE)
        most = len(known) + allowed
        for word in _words_in(manifest.metadata, manifest.spec):
            if len(known) < most or word in known:
                known[word] = self._position
        self._allowed[namespace] = most - len(known)
        names = _NAME.findall(str(manifest.metadata, "utf-8"))
        self._see(self._names, (name for name in names if name in known))
        self._add_free_text(namespace, bytes(manifest.status))

    def _add_free_text(self, namespace: str, document: bytes) -> None:
        for text in map(msgspec.json.decode, _FREE_TEXT.findall(document)):
            for word in WORD.findall(text):
                if word not in self._words[namespace] and not is_common(word):
                    self._told[word][namespace] = self._position
                    if word == text:
                        self._whole_messages[word] = self._position


def _since(seen: _Seen, position: int) -> _Seen:
    return {word: last for word, last in seen.items() if last >= position}


def _each_since(by_key: Mapping[_Key, _Seen], position: int) -> defaultdict[_Key, _Seen]:
    return defaultdict(dict, {key: left for key, seen in by_key.items() if (left := _since(seen, position))})


def _claiming_namespace(event: _NamingLine) -> str | None:
    """The namespace in the `claimRef` of a PersistentVolume."""
    volume = event.payload.object
    if volume is None or not volume.spec or not is_volume(event.subjects[0]):
        return None
    return (msgspec.json.decode(volume.spec).get("claimRef") or {}).get("namespace") or None


def _words_in(*parts: msgspec.Raw) -> Iterator[str]:
    words = WORD.findall(b" ".join(parts).decode())
    return (word for word in words if len(word) <= _LONGEST_WORD and not word.isdecimal())
