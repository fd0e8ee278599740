"""Phrases: ganger's own words, with the objects that they name kept apart until a reader is known.

So an object of another namespace is hidden before the sentence exists, and no code has to search a sentence.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Final, NamedTuple, TypeAlias

import msgspec

_SHOWN: Final = 3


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


Phrase: TypeAlias = tuple[str | Ref | Private, ...]
"""Parts that are joined without a gap. What another program said is never a part."""


def sees_all(subject: str) -> bool:
    return True


class Audience(NamedTuple):
    """Who reads a phrase: the `namespace` that was asked about, and which subjects the reader `sees`."""

    namespace: str = ""
    sees: Callable[[str], bool] = sees_all

    def text(self, phrase: Phrase) -> str:
        """`phrase` in words: `Job eval`, `Job other/eval` or `a Job in another namespace`."""
        return "".join(map(self._words, phrase))

    def _words(self, part: str | Ref | Private) -> str:
        if isinstance(part, str):
            return part
        if isinstance(part, Private):
            return part.text if self.sees(part.about.subject) else part.otherwise
        if not self.sees(part.subject):
            article = "an" if part.kind[:1] in "AEIO" else "a"
            return f"{article} {part.kind} in another namespace"
        return f"{part.kind} {part.name if part.namespace == self.namespace else part.key}"


def refs_in(phrases: Iterable[Phrase]) -> Iterator[Ref]:
    """The objects that `phrases` name, in order. They can repeat."""
    return (part for phrase in phrases for part in phrase if isinstance(part, Ref))


def joined(phrases: Iterable[Phrase], gap: str = ", ") -> Phrase:
    """`phrases` as one."""
    return tuple(part for phrase in phrases for part in (gap, *phrase))[1:]


def few_of(phrases: Iterable[Phrase]) -> Phrase:
    """The first few of `phrases`, and how many more there are."""
    every = list(phrases)
    more = (f" and {len(every) - _SHOWN} more",) if len(every) > _SHOWN else ()
    return (*joined(every[:_SHOWN]), *more)
