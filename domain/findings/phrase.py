"""Phrases: ganger's own words, with the objects that they name kept apart until a reader is known.

So an object of another namespace is hidden before the sentence exists, and no code has to search a sentence.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final, NamedTuple, TypeAlias

import msgspec

from ganger.domain.kube.wording import HIDDEN, named, number_of, plural, so_many

MOST_SHOWN: Final = 3

OF_ANY_NAMESPACE: Final = frozenset(
    ("MutatingWebhookConfiguration", "PersistentVolume", "ValidatingWebhookConfiguration", "VolumeAttachment")
)
"""Cluster-wide kinds that can tell of any namespace: a volume of its claim, a webhook of its Service."""


class Ref(msgspec.Struct, frozen=True, order=True):
    """An object. `namespace` is empty for a cluster-wide kind."""

    kind: str
    namespace: str
    name: str

    @classmethod
    def of(cls, subject: str) -> "Ref":
        """The object `Kind/namespace/name`, or `Kind/name`."""
        kind, _, key = subject.partition("/")
        namespace, slash, name = key.partition("/")
        return cls(kind, namespace, name) if slash else cls(kind, "", key)

    @property
    def key(self) -> str:
        return f"{self.namespace}/{self.name}" if self.namespace else self.name

    @property
    def subject(self) -> str:
        return f"{self.kind}/{self.key}"


class Private(msgspec.Struct, frozen=True):
    """`text` for a reader who may see the object it is `about`, such as its selector. Else `otherwise`."""

    about: Ref
    text: str
    otherwise: str


class Listed(msgspec.Struct, frozen=True):
    """Objects by their kinds and keys: `Pods ml/a, ml/b and PodGroup ml/g`. Hidden ones are only counted."""

    refs: tuple[Ref, ...]

    @classmethod
    def of(cls, *subjects: str) -> "Listed":
        return cls(tuple(map(Ref.of, subjects)))


Phrase: TypeAlias = tuple[str | Ref | Private | Listed, ...]
"""Parts that are joined without a gap. What another program said is never a part."""


def sees_all(subject: str) -> bool:
    return True


class Audience(NamedTuple):
    """Who reads a phrase: the `namespace` that was asked about, and which subjects the reader `sees`."""

    namespace: str = ""
    sees: Callable[[str], bool] = sees_all

    @classmethod
    def tenant(cls, namespace: str) -> "Audience":
        """Whoever can read one namespace, and the cluster-wide objects that tell of no other."""

        def sees(subject: str) -> bool:
            ref = Ref.of(subject)
            home = ref.name if ref.kind == "Namespace" else ref.namespace
            return home in ("", namespace) and ref.kind not in OF_ANY_NAMESPACE

        return cls(namespace, sees)

    def text(self, phrase: Phrase) -> str:
        """`phrase` in words: `Job eval`, `Job other/eval` or `a Job in another namespace`."""
        return "".join(map(self._words, phrase))

    def subject(self, subject: str) -> str:
        """`subject` for a field of JSON. One that is hidden keeps its kind and its form."""
        return subject if self.sees(subject) else without_names(subject)

    def _words(self, part: str | Ref | Private | Listed) -> str:
        if isinstance(part, str):
            return part
        if isinstance(part, Private):
            return part.text if self.sees(part.about.subject) else part.otherwise
        if isinstance(part, Listed):
            return " and ".join(self._by_kind(part.refs))
        if not self.sees(part.subject):
            return _hidden(part.kind, 1)
        return f"{part.kind} {part.name if part.namespace == self.namespace else part.key}"

    def _by_kind(self, refs: Sequence[Ref]) -> Iterator[str]:
        for kind, count in Counter(ref.kind for ref in refs).items():
            if keys := [ref.key for ref in refs if ref.kind == kind and self.sees(ref.subject)]:
                yield f"{number_of(len(keys), kind, plural(kind))} {named(keys)}"
            if count > len(keys):
                yield _hidden(kind, count - len(keys))


def without_names(subject: str) -> str:
    return subject.partition("/")[0] + f"/{HIDDEN}" * min(subject.count("/"), 2)


def _hidden(kind: str, count: int) -> str:
    if count > 1:
        return f"{so_many(count, kind)} in other namespaces"
    return f"{'an' if kind[:1] in 'AEIO' else 'a'} {kind} in another namespace"


def phrase(*words: str | Phrase) -> Phrase:
    """`words` one after the other. Plugins of other packages, and most sentences, are plain strings."""
    return tuple(part for each in words for part in ((each,) if isinstance(each, str) else each))


def refs_in(phrases: Iterable[Phrase]) -> Iterator[Ref]:
    """The objects that `phrases` name, in order. They can repeat."""
    return (part for phrase in phrases for part in phrase if isinstance(part, Ref))


def joined(phrases: Iterable[Phrase], gap: str = ", ") -> Phrase:
    """`phrases` as one."""
    return tuple(part for phrase in phrases for part in (gap, *phrase))[1:]


def few_of(phrases: Iterable[Phrase]) -> Phrase:
    """The first few of `phrases`, and how many more there are."""
    every = list(phrases)
    more = (f" and {len(every) - MOST_SHOWN} more",) if len(every) > MOST_SHOWN else ()
    return (*joined(every[:MOST_SHOWN]), *more)
