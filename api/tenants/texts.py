"""Hides the names of other namespaces in a text.

ganger names an object of another namespace as `namespace/name`. That is hidden by its namespace alone, so two
tenants may use the same names. Other schedulers write free text, in which any word can be a name, also of an
object which the log does not have. So their words are hidden unless they are common, or the user knows them.
ganger quotes such text in its own sentences, whole or in parts. So these words are hidden in all texts.

No word is hidden because another namespace uses it. The gap in a known sentence would tell that name, and a
tenant could remove any word from the answers to others.

A refusal repeats the request. If it hid only what others use, it would tell whether a guess is right. So its
filter does not look at what is hidden.
"""

import re
from collections.abc import Callable, Container
from functools import cache
from typing import Final

from ganger.api.tenants.common_words import WORD, is_common, may_be_name
from ganger.api.tenants.names import NameIndex, is_restricted, namespace_of
from ganger.domain.findings.phrase import without_names
from ganger.domain.kube.wording import HIDDEN

HIDDEN_KEY: Final = f"{HIDDEN}/{HIDDEN}"

_NAMESPACE = r"[a-z0-9][a-z0-9-]*"
_KIND = r"[A-Z][A-Za-z0-9]*"
_KIND_IN_TEXT = (
    r"(?i:\b[a-z]*(?:pod|group|gang|job|task|workload|namespace|serviceaccount|resourceclaim|volumeclaim)s?)"
)

_ANY_NAMESPACE = rf"(?:{_NAMESPACE}|{re.escape(HIDDEN)})"
"""An answer of `why` comes with its subjects hidden. Nobody sees that namespace."""

_SUBJECT = re.compile(rf"{_KIND}/{_ANY_NAMESPACE}(?:/.+)?", re.DOTALL)
"""Only the namespace has a fixed form. Kubernetes allows almost any name for some kinds."""
_KEY = re.compile(rf"(?P<namespace>{_ANY_NAMESPACE})/[^\s/]+")
_KEY_IN_TEXT = re.compile(
    rf"(?<![\w./-])(?P<kind>{_KIND}/|{_KIND_IN_TEXT}(?:/|:? [<\"']?(?=[a-z])(?!affinity/)))?"
    rf"(?P<namespace>{_NAMESPACE})/{WORD.pattern}"
)
_PATH = re.compile(rf"/namespaces/(?P<namespace>{_NAMESPACE})/(?P<plural>[a-z]+)/[^\s/?]+")
_CUT = re.compile(r"[.-]* \.\.\.$")  # the end of a long Event, which can be in the middle of a name
_UID = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_BEFORE_ANY_UID: Final = "Preempted by "  # in a simulated cluster, a manifest can give any text as its uid

_NAMESAKES = re.compile(r"; found in namespaces? [^;]*")
_ONE = re.compile(rf"\b({_KIND}|{_KIND_IN_TEXT})[ /]{re.escape(HIDDEN_KEY)}")
_SEVERAL = re.compile(rf"\bPods {re.escape(HIDDEN_KEY)}(?:, {re.escape(HIDDEN_KEY)})*")


def in_plain_words(text: str) -> str:
    """`text` with `a Pod in another namespace` for `Pod (hidden)/(hidden)`."""
    text = _ONE.sub(r"a \1 in another namespace", _SEVERAL.sub("Pods in other namespaces", text))
    return text.replace(HIDDEN_KEY, "a job in another namespace")


class TextFilter:
    """Filters the texts of one answer about `cluster`."""

    def __init__(self, index: NameIndex, sees: Callable[[str], bool], cluster: str) -> None:
        self.sees = sees
        self._index = index
        self._cluster = cluster
        self._filtered: dict[str, str] = {}
        self._namespaces_told = cache(index.namespaces_told)

    def namespace_in(self, text: str) -> str | None:
        """The namespace if all of `text` is a subject or a key with one, else None."""
        if _SUBJECT.fullmatch(text):
            return namespace_of(text)
        key = _KEY.fullmatch(text)
        return key["namespace"] if key and self._may_be_key(key) else None

    def hides(self, text: str) -> bool:
        """Whether `text` is the subject or the key of an object which the user may not see."""
        if is_restricted(text):
            return True
        namespace = self.namespace_in(text)
        return not all(map(self.sees, self._index.claimants_of(text) if namespace is None else [namespace]))

    def __call__(self, text: str) -> str:
        """`text` without hidden names. A subject keeps its kind and its form."""
        if text not in self._filtered:
            self._filtered[text] = _without_names(text) if self.hides(text) else self._sentences(text)
        return self._filtered[text]

    def link(self, url: str) -> str:
        """For a link which ganger made. Its query repeats the request, so only its path is filtered."""
        return _PATH.sub(self._path, url)

    def _sentences(self, text: str) -> str:
        text = _KEY_IN_TEXT.sub(self._key, _PATH.sub(self._path, _NAMESAKES.sub("", text)))
        text = WORD.sub(self._word, text)
        return in_plain_words(text) if HIDDEN in text else text

    def _path(self, found: re.Match[str]) -> str:
        return (
            found[0] if self.sees(found["namespace"]) else f"/namespaces/{HIDDEN}/{found['plural']}/{HIDDEN}"
        )

    def _key(self, found: re.Match[str]) -> str:
        kind, namespace = found["kind"] or "", found["namespace"]
        is_key = kind or self._may_be_key(found)
        return kind + HIDDEN_KEY if is_key and not self.sees(namespace) else found[0]

    def _may_be_key(self, found: re.Match[str]) -> bool:
        """For two words with a slash. The log need not have the namespace, but `and/or` has none."""
        word = found["namespace"]
        return self._index.is_namespace(word) or not (is_common(word) or self._is_known(word))

    def _word(self, found: re.Match[str]) -> str:
        word = found[0]
        is_foreign = may_be_name(found) and self._may_be_free_text(found) and not self._is_known(word)
        return HIDDEN if is_foreign else word

    def _is_known(self, word: str) -> bool:
        """Whether an object which the user sees has `word`."""
        index = self._index
        return (
            word == self._cluster or index.is_shared(word) or any(map(self.sees, index.namespaces_with(word)))
        )

    def _may_be_free_text(self, found: re.Match[str]) -> bool:
        """A uid in a sentence counts as that, too. A word alone is mostly a field or one of its states."""
        word, text = found[0], found.string
        may_be_uid = text.startswith(_BEFORE_ANY_UID) or (word != text and _UID.search(word))
        if may_be_uid or _CUT.match(text, found.end()):
            return True
        return any(map(self.sees, self._namespaces_told(word, alone=word == text and word.isalpha())))


class RefusalFilter(TextFilter):
    """Hides only by the form of a name. `written` are the words of the request."""

    def __init__(self, sees: Callable[[str], bool], cluster: str, written: Container[str]) -> None:
        super().__init__(NameIndex(), sees, cluster)
        self._written = written

    def _is_known(self, word: str) -> bool:
        return word in self._written

    def _may_be_key(self, found: re.Match[str]) -> bool:
        """A guessed namespace alone must not uncover a name in it."""
        return not (is_common(found["namespace"]) or all(map(self._is_known, WORD.findall(found[0]))))


def _without_names(reference: str) -> str:
    return without_names(reference) if _SUBJECT.fullmatch(reference) else HIDDEN_KEY


class PageLink(str):
    """A link which ganger made. The filter for tenants must tell it from a message that looks like one."""
