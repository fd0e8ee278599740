"""Hides the names of other namespaces in a text.

ganger names an object of another namespace as `namespace/name`. That is hidden by its namespace alone, so two
tenants may use the same names. Other schedulers also write uids, and names without a namespace. These are
looked up in the index.

An error repeats the request. So there the words of the request stay, or their echo would tell if others use
them. In other answers they are hidden like any word, or a guess would uncover a name.
"""

import re
from collections.abc import Callable, Container
from typing import Final

from ganger.api.tenants.names import WORD, NameIndex, namespace_of
from ganger.domain.kube.wording import HIDDEN

HIDDEN_KEY: Final = f"{HIDDEN}/{HIDDEN}"

_NAMESPACE = r"[a-z0-9][a-z0-9-]*"
_KIND = r"[A-Z][A-Za-z]*"
_KIND_IN_TEXT = (
    r"(?i:\b[a-z]*(?:pod|group|gang|job|task|workload|namespace|serviceaccount|resourceclaim|volumeclaim)s?)"
)

_SUBJECT = re.compile(rf"{_KIND}/{_NAMESPACE}(?:/\S+)?")
_KEY = re.compile(rf"({_NAMESPACE})/[^\s/]+")
_KEY_IN_TEXT = re.compile(
    rf"(?<![\w./-])(?P<kind>{_KIND}/|{_KIND_IN_TEXT}(?:/|:? [<\"']?(?=[a-z])(?!affinity/)))?"
    rf"(?P<namespace>{_NAMESPACE})/{WORD.pattern}"
)
_PATH = re.compile(rf"/namespaces/(?P<namespace>{_NAMESPACE})/(?P<plural>[a-z]+)/[^\s/?]+")
_WORD_IN_TEXT = re.compile(rf"(?>{WORD.pattern})(?!-?\[)", re.ASCII)  # not the start of `node-[1-4]`
_BEFORE_A_NAME = re.compile(rf"(?:{_KIND_IN_TEXT}[:/]? ?|[\"'<=])$")
_UID = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_NUMBER_OR_DATE = re.compile(r"[\d.-]+(?:T\d\d)?")
_OUR_WORDS: Final = frozenset({"anti-affinity", "default-scheduler", "group", "kube-scheduler"})

_NAMESAKES = re.compile(r"; found in namespaces? [^;]*")
_SELECTOR = re.compile(rf"({re.escape(HIDDEN)} on \S+ must not run in the same \S+ as) Pods with [^;]*")
_ONE = re.compile(rf"\b({_KIND}|{_KIND_IN_TEXT})[ /]{re.escape(HIDDEN_KEY)}")
_SEVERAL = re.compile(rf"\bPods {re.escape(HIDDEN_KEY)}(?:, {re.escape(HIDDEN_KEY)})*")


def in_plain_words(text: str) -> str:
    """`text` with `a Pod in another namespace` for `Pod (hidden)/(hidden)`."""
    text = _ONE.sub(r"a \1 in another namespace", _SEVERAL.sub("Pods in other namespaces", text))
    return text.replace(HIDDEN_KEY, "a job in another namespace")


class TextFilter:
    """Filters the texts of one answer. The words in `written` stay."""

    def __init__(self, index: NameIndex, sees: Callable[[str], bool], written: Container[str]) -> None:
        self.sees = sees
        self._index = index
        self._written = written
        self._filtered: dict[str, str] = {}

    def namespace_in(self, text: str) -> str | None:
        """The namespace if all of `text` is a subject or a key with one, else None."""
        if _SUBJECT.fullmatch(text):
            return namespace_of(text)
        key = _KEY.fullmatch(text)
        return key[1] if key and self._index.is_namespace(key[1]) else None

    def hides(self, text: str) -> bool:
        """Whether `text` is the subject or the key of an object which the user may not see."""
        namespace = self.namespace_in(text)
        return namespace is not None and not self.sees(namespace)

    def __call__(self, text: str) -> str:
        """`text` without hidden names. A subject keeps its kind and its form."""
        if text not in self._filtered:
            self._filtered[text] = _without_names(text) if self.hides(text) else self._sentences(text)
        return self._filtered[text]

    def _sentences(self, text: str) -> str:
        if text.startswith("/"):
            return _PATH.sub(self._path, text)
        text = _KEY_IN_TEXT.sub(self._key, _PATH.sub(self._path, _NAMESAKES.sub("", text)))
        text = _WORD_IN_TEXT.sub(self._word, text)
        return in_plain_words(_SELECTOR.sub(r"\1 this Pod", text)) if HIDDEN in text else text

    def _path(self, found: re.Match[str]) -> str:
        return (
            found[0] if self.sees(found["namespace"]) else f"/namespaces/{HIDDEN}/{found['plural']}/{HIDDEN}"
        )

    def _key(self, found: re.Match[str]) -> str:
        kind, namespace = found["kind"] or "", found["namespace"]
        is_key = kind or self._index.is_namespace(namespace)  # `and/or` is none
        return kind + HIDDEN_KEY if is_key and not self.sees(namespace) else found[0]

    def _word(self, found: re.Match[str]) -> str:
        word = found[0]
        if word in self._written or not self._may_be_name(found):
            return word
        if namespaces := self._index.namespaces_with(word):
            return word if any(each is None or self.sees(each) for each in namespaces) else HIDDEN
        if self._index.may_be_pruned(word):
            return HIDDEN
        return HIDDEN if _UID.fullmatch(word) and word != found.string else word

    def _may_be_name(self, found: re.Match[str]) -> bool:
        """A word without a hyphen may be plain English. It is a name only in quotes or after a kind."""
        word, start = found[0], found.start()
        if word in _OUR_WORDS or _NUMBER_OR_DATE.fullmatch(word):
            return False
        return "-" in word or (
            self._index.is_name(word)
            and _BEFORE_A_NAME.search(found.string[max(start - 20, 0) : start]) is not None
        )


def _without_names(reference: str) -> str:
    if not _SUBJECT.fullmatch(reference):
        return HIDDEN_KEY
    return reference.partition("/")[0] + f"/{HIDDEN}" * reference.count("/")
