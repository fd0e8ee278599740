"""Which namespaces have ever used a word. This tells whose name it is where a text gives no namespace."""

import re
import threading
from collections import defaultdict
from collections.abc import Iterator
from typing import Final, Self

import msgspec

from ganger.api.tenants.common_words import is_common
from ganger.domain.kube.kinds import NAMESPACE, PERSISTENT_VOLUME, VOLUME_ATTACHMENT
from ganger.domain.log.events import VerdictObserved
from ganger.store.log import EventLog

WORD: Final = re.compile(r"\w(?:[\w.-]*\w)?", re.ASCII)
"""A name, a uid, or the value of a label."""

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
        self._words: defaultdict[str | None, set[str]] = defaultdict(set)
        self._names: set[str] = set()
        self._told: defaultdict[str, set[str]] = defaultdict(set)
        self._whole_messages: set[str] = set()
        self._claimants: defaultdict[str, set[str]] = defaultdict(set)

    def caught_up(self, log: EventLog) -> Self:
        """The index, after it has read the events of `log` which are new."""
        with self._lock:
            begins_after = log.begins_after()
            if self._position < begins_after and (beginning := log.beginning()) is not None:
                for line in beginning.carried:
                    self._add(line)
                self._position = begins_after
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

    def _add(self, line: bytes) -> None:
        event = _decode(line)
        home = _claiming_namespace(event)
        for subject in (*event.subjects, *(f"Pod/{key}" for key in event.payload.victims)):
            namespace, key = namespace_of(subject), subject.split("/")[1:]
            if is_volume(subject):
                if event.payload.object is None:
                    continue
                namespace = home
                self._claimants[subject].update(filter(None, [home]))
            self._words[namespace].update(key)
            if namespace is not None:
                home = namespace
                self._names.update(key)
        if home is not None and event.type == VerdictObserved.__name__:
            self._add_free_text(home, line)
        # An attachment has no namespace, but the name of its volume must stay in that of the claim.
        if (manifest := event.payload.object) is None or is_attachment(event.subjects[0]):
            return
        self._words[home].update(_words_in(manifest.metadata), _words_in(manifest.spec))
        if home is None:
            self._words[home].update(_words_in(manifest.status))
        else:  # without the status, in which a scheduler can name objects of other namespaces
            self._names.update(_NAME.findall(str(manifest.metadata, "utf-8")))
            self._add_free_text(home, bytes(manifest.status))

    def _add_free_text(self, namespace: str, document: bytes) -> None:
        for text in map(msgspec.json.decode, _FREE_TEXT.findall(document)):
            for word in WORD.findall(text):
                if word not in self._words[namespace] and not is_common(word):
                    self._told[word].add(namespace)
                    if word == text:
                        self._whole_messages.add(word)


def _claiming_namespace(event: _NamingLine) -> str | None:
    """The namespace in the `claimRef` of a PersistentVolume."""
    volume = event.payload.object
    if volume is None or not volume.spec or not is_volume(event.subjects[0]):
        return None
    return (msgspec.json.decode(volume.spec).get("claimRef") or {}).get("namespace") or None


def _words_in(raw: msgspec.Raw) -> Iterator[str]:
    return (word for word in WORD.findall(str(raw, "utf-8")) if not word.isdecimal())
