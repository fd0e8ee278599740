"""Phrases: ganger's own words, with the objects that they name stored apart until a reader is known.

So an object of another namespace is hidden before the sentence exists, and only a quoted text is searched.
"""

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

import msgspec

from ganger.domain.kube.wording import HIDDEN, by_count, count_noun, first_few, plural

MAX_SHOWN: Final = 3

CROSS_NAMESPACE_KINDS: Final = frozenset(
    (
        "MutatingAdmissionPolicy",
        "MutatingAdmissionPolicyBinding",
        "MutatingWebhookConfiguration",
        "PersistentVolume",
        "ValidatingAdmissionPolicyBinding",
        "ValidatingWebhookConfiguration",
        "VolumeAttachment",
    )
)
"""Cluster-wide kinds that can reveal any namespace: a volume its claim, a webhook its Service.

A binding is often named after its namespace. A validating policy is public, since its refusals name it.
"""

QUEUE_KINDS: Final = frozenset(("ClusterQueue", "Cohort", "Queue"))
"""The cluster-wide queues of Kueue, Volcano and KAI. A server's tenant sees only the queues that it uses."""


class Ref(msgspec.Struct, frozen=True, order=True):
    """A reference to a Kubernetes object. `namespace` is empty for a cluster-wide kind."""

    kind: str
    namespace: str
    name: str

    @classmethod
    def parse(cls, subject: str) -> Ref:
        """Parse the subject `Kind/namespace/name`, or `Kind/name`."""
        kind, _, key = subject.partition("/")
        namespace, slash, name = key.partition("/")
        return cls(kind, namespace, name) if slash else cls(kind, "", key)

    @property
    def key(self) -> str:
        return f"{self.namespace}/{self.name}" if self.namespace else self.name

    @property
    def subject(self) -> str:
        return f"{self.kind}/{self.key}"

    @property
    def kind_and_name(self) -> str:
        return f"{self.kind} {self.name}"


class Private(msgspec.Struct, frozen=True):
    """Text shown only to readers who may see a certain object, with a fallback text for all others."""

    about: Ref
    text: str | Phrase
    otherwise: str


class RefList(msgspec.Struct, frozen=True):
    """A list of objects in a message: `Pods ml/a, ml/b and PodGroup ml/g`. Hidden ones are only counted."""

    refs: tuple[Ref, ...]

    @classmethod
    def of(cls, *subjects: str) -> RefList:
        return cls(tuple(map(Ref.parse, subjects)))


class ForExisting(msgspec.Struct, frozen=True):
    """Advice for objects that exist, such as `, and submit it again`, and the text if they do not.

    With `is_about_pods`, these objects are the Pods that the remedy recreates, and not its subjects.
    """

    text: str
    otherwise: str = ""
    is_about_pods: bool = False


class OwnQueue(msgspec.Struct, frozen=True):
    """The queue of the job that a phrase is about, or a queue above it. Whoever sees the job may see it."""

    ref: Ref


class QuotedText(msgspec.Struct, frozen=True):
    """Text that ganger did not write: the message of another program, a piece of it, or a queue's selector.

    Any word in it can be a name of another namespace.
    """

    text: str


Part = str | Ref | Private | RefList | ForExisting | OwnQueue | QuotedText
Phrase = tuple[Part, ...]
"""Parts that are joined without a gap."""


def always_visible(subject: str) -> bool:
    return True


def as_logged(subject: str) -> str:
    return subject


class TenantView(ABC):
    """The function `sees` for a user of a server who may not see all namespaces."""

    @abstractmethod
    def __call__(self, subject: str) -> bool:
        """Return whether the user may see the object."""

    @abstractmethod
    def redact_quote(self, text: str, namespace: str) -> str:
        """Hide all that may be a name of others in a quoted text about an object of `namespace`."""

    @abstractmethod
    def note_cause(self, sentence: str) -> None:
        """Note that a sentence was rendered for this user, so that the server hides no more of its words."""


class Audience(NamedTuple):
    """The reader of a message: the namespace they asked about, and a test of which objects they may see.

    `real_subject` returns a subject of the log with the kind that the reader finds in the cluster.
    """

    namespace: str = ""
    sees: Callable[[str], bool] = always_visible
    real_subject: Callable[[str], str] = as_logged

    @classmethod
    def for_tenant(cls, namespace: str) -> Audience:
        """Return a reader who sees one namespace, and the cluster-wide objects that reveal no other one."""

        def is_visible(subject: str) -> bool:
            ref = Ref.parse(subject)
            home = ref.name if ref.kind == "Namespace" else ref.namespace
            return home in ("", namespace) and ref.kind not in CROSS_NAMESPACE_KINDS

        return cls(namespace, is_visible)

    def render(self, phrase: Phrase) -> str:
        """Render `phrase` for this reader: `Job eval`, `Job other/eval` or `a Job in another namespace`."""
        return "".join(map(self._render_part, phrase))

    def render_cause(self, phrase: Phrase) -> str:
        """Render a fact of a finding. A server relies on its types, since it may come from the store."""
        sentence = self.render(phrase)
        if isinstance(self.sees, TenantView):
            self.sees.note_cause(sentence)
        return sentence

    def quote(self, text: str) -> str:
        """Return what this reader may see of a text that ganger did not write."""
        if isinstance(self.sees, TenantView):
            return self.sees.redact_quote(text, self.namespace)
        return text

    def narrow(self, phrase: Phrase) -> Phrase:
        """Put the objects in `phrase` into this reader's words, for a sentence that others can get, too.

        Queues and quoted texts keep their types, since those others may see less of them.
        """
        narrowed: list[Part] = []
        for part in phrase:
            if isinstance(part, QuotedText) or _is_queue(part):
                narrowed.append(part)
            elif isinstance(part, Private) and self.sees(part.about.subject):
                narrowed.append(msgspec.structs.replace(part, text=self.narrow(_as_phrase(part.text))))
            else:
                narrowed.append(self._render_part(part))
        return tuple(narrowed)

    def mask_subject(self, subject: str) -> str:
        """Return `Kind/namespace/name`, with the names replaced by `***` if this reader may not see it."""
        return subject if self.sees(subject) else mask_namespace_and_name(subject)

    def _render_part(self, part: Part) -> str:
        if isinstance(part, str):
            return part
        if isinstance(part, ForExisting):
            return part.text
        if isinstance(part, OwnQueue):
            return part.ref.kind_and_name
        if isinstance(part, QuotedText):
            return self.quote(part.text)
        if isinstance(part, Private):
            return self.render(_as_phrase(part.text)) if self.sees(part.about.subject) else part.otherwise
        if isinstance(part, RefList):
            return " and ".join(self._render_refs_grouped_by_kind(part.refs))
        if not self.sees(part.subject):
            return _describe_in_other_namespace(part.kind, 1)
        return f"{self._kind_of(part)} {part.name if part.namespace == self.namespace else part.key}"

    def _kind_of(self, ref: Ref) -> str:
        return Ref.parse(self.real_subject(ref.subject)).kind

    def _render_refs_grouped_by_kind(self, refs: Sequence[Ref]) -> Iterator[str]:
        kinds = {ref: self._kind_of(ref) for ref in refs}
        for kind, count in Counter(kinds[ref] for ref in refs).items():
            if keys := [ref.key for ref in refs if kinds[ref] == kind and self.sees(ref.subject)]:
                yield f"{by_count(len(keys), kind, plural(kind))} {first_few(keys)}"
            if count > len(keys):
                yield _describe_in_other_namespace(kind, count - len(keys))


def _is_queue(part: Part) -> bool:
    refs = part.refs if isinstance(part, RefList) else (part,)
    return any(isinstance(each, Ref) and each.kind in QUEUE_KINDS for each in refs)


def _as_phrase(words: str | Phrase) -> Phrase:
    return (words,) if isinstance(words, str) else words


def mask_namespace_and_name(subject: str) -> str:
    return subject.partition("/")[0] + f"/{HIDDEN}" * min(subject.count("/"), 2)


def _describe_in_other_namespace(kind: str, count: int) -> str:
    if kind in QUEUE_KINDS:
        return by_count(count, f"another {kind}", f"{count} other {plural(kind)}")
    if count > 1:
        return f"{count_noun(count, kind)} in other namespaces"
    return f"{'an' if kind[:1] in 'AEIO' else 'a'} {kind} in another namespace"


def phrase(*words: str | Phrase) -> Phrase:
    """Concatenate strings and phrases into one phrase. Third-party plugins supply plain strings."""
    return tuple(part for each in words for part in _as_phrase(each))


def refs_in(phrases: Iterable[Phrase]) -> Iterator[Ref]:
    """Yield the object references in the phrases, in order, including duplicates."""
    for phrase in phrases:
        for part in phrase:
            if isinstance(part, Ref):
                yield part
            elif isinstance(part, OwnQueue):
                yield part.ref


def name_of_queue(kind: str, name: str) -> Private:
    """Return the bare name of a queue, which is `(hidden)` for the readers who may not see that queue."""
    return Private(Ref(kind, "", name), name, HIDDEN)


def join_phrases(phrases: Iterable[Phrase], gap: str = ", ") -> Phrase:
    return tuple(part for phrase in phrases for part in (gap, *phrase))[1:]


def join_first_few(phrases: Iterable[Phrase]) -> Phrase:
    """Join the first few phrases with commas, and append `and N more` if some are left out."""
    every = list(phrases)
    more = (f" and {len(every) - MAX_SHOWN} more",) if len(every) > MAX_SHOWN else ()
    return (*join_phrases(every[:MAX_SHOWN]), *more)
