"""Kubernetes' rules for names, keys and label values, with its messages.

Each check returns the messages for a value, none if it is valid. Source: k8s.io/apimachinery,
util/validation.
"""

import re
from collections.abc import Iterator, Mapping

from ganger.domain.caches import cache_short_texts
from ganger.domain.errors import FieldError
from ganger.interpreting.admission import faults

_SUBDOMAIN = r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*"
_LABEL = r"[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_QUALIFIED = r"([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]"
_VALUE = r"(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?"

_QUALIFIED_TEXT = (
    "must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric "
    "character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is "
    f"'{_QUALIFIED}')"
)
_NOT_QUALIFIED = (
    f"a qualified name {_QUALIFIED_TEXT} with an optional DNS subdomain prefix and '/' "
    "(e.g. 'example.com/MyName')"
)
NOT_A_SUBDOMAIN = (
    "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must "
    "start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is "
    f"'{_SUBDOMAIN}')"
)
NOT_A_LABEL = (
    "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start "
    "and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is "
    f"'{_LABEL}')"
)
NOT_A_VALUE = (
    "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or '.', and must "
    "start and end with an alphanumeric character (e.g. 'MyValue',  or 'my_value',  or '12345', regex used "
    f"for validation is '{_VALUE}')"
)

_MAX_LABEL = 63
_MAX_SUBDOMAIN = 253
_MAX_ANNOTATIONS = 256 * 1024

_MAX_MATCHED = 4096
"""A longer text is only reported as too long. Matching needs a hundred times its memory."""


@cache_short_texts
def subdomain_errors(value: str) -> tuple[str, ...]:
    """Return the errors if `value` is not a DNS subdomain, the format of most object names."""
    return _length_and_regex_errors(value, _SUBDOMAIN, NOT_A_SUBDOMAIN, _MAX_SUBDOMAIN)


@cache_short_texts
def dns_label_errors(value: str) -> tuple[str, ...]:
    """Return the errors if `value` is not a DNS label, the format of container and namespace names."""
    return _length_and_regex_errors(value, _LABEL, NOT_A_LABEL, _MAX_LABEL)


@cache_short_texts
def label_value_errors(value: str) -> tuple[str, ...]:
    return _length_and_regex_errors(value, _VALUE, NOT_A_VALUE, _MAX_LABEL)


@cache_short_texts
def qualified_name_errors(value: str) -> tuple[str, ...]:
    """Validate a qualified name, such as a label key: a name, optionally after a domain and a slash."""
    prefix, slash, name = value.rpartition("/")
    if "/" in prefix:
        return (_NOT_QUALIFIED,)
    texts = []
    if slash:
        wrong = subdomain_errors(prefix) if prefix else ("must be non-empty",)
        texts += [f"prefix part {text}" for text in wrong]
    if not name:
        texts.append("name part must be non-empty")
    elif len(name) > _MAX_LABEL:
        texts.append(f"name part must be no more than {_MAX_LABEL} characters")
    if not _matches_pattern(_QUALIFIED, name):
        texts.append(f"name part {_QUALIFIED_TEXT}")
    return tuple(texts)


@cache_short_texts
def path_segment_errors(value: str) -> tuple[str, ...]:
    """Validate a name that must be usable as part of a URL path."""
    if value in (".", ".."):
        return (f"may not be '{value}'",)
    return tuple(f"may not contain '{mark}'" for mark in "/%" if mark in value)


def labels_faults(path: str, labels: Mapping[str, str] | None) -> Iterator[FieldError]:
    """The errors in labels, or in a node selector, at `path`."""
    for key, value in sorted((labels or {}).items()):
        yield from [faults.invalid(path, key, text) for text in qualified_name_errors(key)]
        yield from [faults.invalid(path, value, text) for text in label_value_errors(value)]


def annotations_faults(path: str, annotations: Mapping[str, str] | None) -> Iterator[FieldError]:
    """The errors in annotations. Keys are checked in lower case, and the total size is limited."""
    size = 0
    for key, value in sorted((annotations or {}).items()):
        yield from [faults.invalid(path, key, text) for text in qualified_name_errors(key.lower())]
        size += len(key.encode()) + len(value.encode())
    if size > _MAX_ANNOTATIONS:
        yield faults.too_long(path, _MAX_ANNOTATIONS)


def _length_and_regex_errors(value: str, pattern: str, text: str, longest: int) -> tuple[str, ...]:
    wrong = []
    if len(value.encode()) > longest:
        wrong.append(f"must be no more than {longest} characters")
    if len(value) <= _MAX_MATCHED and not _matches_pattern(pattern, value):
        wrong.append(text)
    return tuple(wrong)


def _matches_pattern(pattern: str, value: str) -> bool:
    return re.fullmatch(pattern, value, re.ASCII) is not None
