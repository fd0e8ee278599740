"""Hides the names of other namespaces in a text.

ganger names an object of another namespace as `namespace/name`. That is hidden by its namespace alone, so two
tenants may use the same names. Other schedulers write free text, in which any word can be a name, also of an
object which the log does not have. So their words are hidden unless they are common, or the user knows them.

A cause has such text only in typed parts, for `QuoteRedactor`, so its own words stay. In any other sentence,
ganger may have quoted a message whole or in parts. So there, the words of all indexed messages are hidden.

No word is hidden because another namespace uses it. The gap in a known sentence would reveal that name, and a
tenant could remove any word from the answers to others. But the names of queues, and the words with which
they select namespaces, count as words of a message to every user. Only an administrator chooses them.

A refusal repeats the request. If it hid only what others use, it would reveal whether a guess is right. So
its filter does not look at what is hidden.
"""

import re
from collections.abc import Callable, Container
from functools import cache, partial
from typing import Final

from ganger.api.tenants.cluster_wide import is_queue, needs_cluster_wide_right
from ganger.api.tenants.common_words import WORD, is_common_word, may_be_name
from ganger.api.tenants.names import CLUSTER_WIDE, NameIndex, namespace_of
from ganger.domain.kube.phrase import mask_namespace_and_name
from ganger.domain.kube.wording import HIDDEN
from ganger.questions.named_objects import is_well_known_kind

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
_CLUSTER_WIDE_SUBJECT = re.compile(rf"{_KIND}/[^\s/]+")
_KEY = re.compile(rf"(?P<namespace>{_ANY_NAMESPACE})/[^\s/]+")
_KEY_IN_TEXT = re.compile(
    rf"(?<![\w./-])(?P<kind>{_KIND}/|{_KIND_IN_TEXT}(?:/|:? [<\"']?(?=[a-z])(?!affinity/)))?"
    rf"(?P<namespace>{_NAMESPACE})/{WORD.pattern}"
)
_PATH = re.compile(rf"/namespaces/(?P<namespace>{_NAMESPACE})/(?P<plural>[a-z]+)/[^\s/?]+")
_SERVICE_ACCOUNT = re.compile(rf"system:serviceaccount:(?P<namespace>{_NAMESPACE}):{WORD.pattern}")
_CUT = re.compile(r"[.-]* \.\.\.$")  # the end of a long Event, which can be in the middle of a name
_UID = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_BEFORE_ANY_UID: Final = "Preempted by "  # in a simulated cluster, a manifest can give any text as its uid

_ONE = re.compile(rf"\b({_KIND}|{_KIND_IN_TEXT})[ /]{re.escape(HIDDEN_KEY)}")
_SEVERAL = re.compile(rf"\bPods {re.escape(HIDDEN_KEY)}(?:, {re.escape(HIDDEN_KEY)})*")


def humanize_hidden_names(text: str) -> str:
    """Replace placeholders such as `Pod (hidden)/(hidden)` with `a Pod in another namespace`."""
    text = _ONE.sub(r"a \1 in another namespace", _SEVERAL.sub("Pods in other namespaces", text))
    return text.replace(HIDDEN_KEY, "a job in another namespace")


class TextRedactor:
    """Hides the names of namespaces that the user may not see, in the texts of one response."""

    def __init__(
        self,
        index: NameIndex,
        sees: Callable[[str], bool],
        known: Container[str],
        causes: Container[str] = (),
    ) -> None:
        """`known` has the words that the user knows, whatever the index says.

        `causes` are the sentences that were rendered for the user from typed parts. No word is hidden there.
        """
        self._causes = causes
        self.sees = sees
        self._index = index
        self._known = known
        self._filtered: dict[str, str] = {}
        self._owners_told = cache(index.owners_with_message_word)
        self._may_see = cache(partial(index.may_see, sees=sees))

    def namespace_of_reference(self, text: str) -> str | None:
        """Return the namespace if `text` is exactly a reference like `[Kind/]namespace/name`; else None."""
        if _SUBJECT.fullmatch(text):
            return namespace_of(text)
        key = _KEY.fullmatch(text)
        return key["namespace"] if key and self._may_be_namespaced_name(key) else None

    def is_hidden_object(self, text: str) -> bool:
        """Return whether `text` is a reference to an object that the user may not see."""
        if (
            _SUBJECT.fullmatch(text)
            or _CLUSTER_WIDE_SUBJECT.fullmatch(text)
            or needs_cluster_wide_right(text)
        ):
            return not self._may_see(text)
        namespace = self.namespace_of_reference(text)
        return namespace is not None and not self.sees(namespace)

    def __call__(self, text: str) -> str:
        """Return `text` with hidden names redacted. In `Kind/namespace/name`, the kind stays."""
        if text not in self._filtered:
            self._filtered[text] = (
                _redact_reference(text) if self.is_hidden_object(text) else self._redact_free_text(text)
            )
        return self._filtered[text]

    def redact_link(self, url: str) -> str:
        """Redact the path of one of ganger's links. Its query only repeats the user's own request."""
        return _PATH.sub(self._redact_path, url)

    def _redact_free_text(self, text: str) -> str:
        is_cause = text in self._causes
        text = _SERVICE_ACCOUNT.sub(self._redact_service_account, text)
        text = _KEY_IN_TEXT.sub(self._redact_namespaced_name, _PATH.sub(self._redact_path, text))
        if not is_cause:
            text = WORD.sub(self._redact_word, text)
        return humanize_hidden_names(text) if HIDDEN in text else text

    def _redact_service_account(self, found: re.Match[str]) -> str:
        return found[0] if self.sees(found["namespace"]) else f"system:serviceaccount:{HIDDEN}:{HIDDEN}"

    def _redact_path(self, found: re.Match[str]) -> str:
        return (
            found[0] if self.sees(found["namespace"]) else f"/namespaces/{HIDDEN}/{found['plural']}/{HIDDEN}"
        )

    def _redact_namespaced_name(self, found: re.Match[str]) -> str:
        kind, namespace = found["kind"] or "", found["namespace"]
        is_key = kind or self._may_be_namespaced_name(found)
        return kind + HIDDEN_KEY if is_key and not self.sees(namespace) else found[0]

    def _may_be_namespaced_name(self, found: re.Match[str]) -> bool:
        """Return whether a match `a/b` may be a `namespace/name`, unlike ordinary words such as `and/or`."""
        word = found["namespace"]
        if self._index.is_namespace(word):
            return True
        return not (is_common_word(word) or is_well_known_kind(word) or self._is_visible_word(word))

    def _redact_word(self, found: re.Match[str]) -> str:
        word = found[0]
        is_foreign = (
            may_be_name(found)
            and self._may_be_from_foreign_message(found)
            and not self._is_visible_word(word)
        )
        return HIDDEN if is_foreign else word

    def _is_visible_word(self, word: str) -> bool:
        """Return whether the user knows the word, or it occurs in an object that the user may see."""
        index = self._index
        return (
            word in self._known
            or index.is_cluster_wide_word(word)
            or any(map(self._sees_owner, index.owners_using_word(word)))
        )

    def _sees_owner(self, owner: str) -> bool:
        if is_queue(owner):
            return self._may_see(owner)
        return owner == CLUSTER_WIDE or self.sees(owner)

    def _may_be_from_foreign_message(self, found: re.Match[str]) -> bool:
        """Return whether the word may come from another component's status message, or may be a uid.

        If the word is the whole text, it is usually a field name or a state, so it must match a whole
        message.
        """
        word, text = found[0], found.string
        may_be_uid = text.startswith(_BEFORE_ANY_UID) or (word != text and _UID.search(word))
        if may_be_uid or _CUT.match(text, found.end()):
            return True
        return any(map(self._sees_owner, self._owners_told(word, alone=word == text and word.isalpha())))


class QuoteRedactor(TextRedactor):
    """Redacts texts that ganger did not write. It need not have read them: any unknown word is hidden."""

    def _may_be_from_foreign_message(self, found: re.Match[str]) -> bool:
        return True


class ErrorTextRedactor(TextRedactor):
    """Redacts anything in an error message that looks like a name, unless the user's request contained it."""

    def __init__(self, sees: Callable[[str], bool], written: Container[str]) -> None:
        super().__init__(NameIndex(), sees, written)

    def _may_be_namespaced_name(self, found: re.Match[str]) -> bool:
        """Treat `a/b` as an object name, unless `a` is a common word or the request contains both words."""
        return not (
            is_common_word(found["namespace"]) or all(map(self._is_visible_word, WORD.findall(found[0])))
        )


def _redact_reference(reference: str) -> str:
    is_subject = _SUBJECT.fullmatch(reference) or _CLUSTER_WIDE_SUBJECT.fullmatch(reference)
    return mask_namespace_and_name(reference) if is_subject else HIDDEN_KEY


class PageLink(str):
    """A URL that ganger generated, marked so that redaction does not treat it as free text."""
