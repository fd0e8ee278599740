"""The words in which an API server refuses a Pod, as controllers repeat them in Events and statuses.

Source: the admission plugins of Kubernetes 1.34.
"""

import re
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.wording import plural
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Quoted
from ganger.interpreting.workloads.jobs.reader import JobFacts

_AMOUNTS: Final = r"(?:[^\s=,]+=[0-9.]+[a-zA-Z]{0,2}[0-9]*,?)+"
_FIGURES: Final = " ".join(rf"{word}: (?P<{word}>{_AMOUNTS})" for word in ("requested", "used", "limited"))

# A webhook or a policy can say anything, so they come first.
_REFUSAL_PATTERNS: Final = (
    (Code.CREATION_WEBHOOK_DENIED, r'admission webhook "(?P<name>[^"\s]+)" denied the request'),
    (Code.CREATION_WEBHOOK_FAILED, r'failed calling webhook "(?P<name>[^"\s]+)"'),
    (
        Code.CREATION_POLICY_DENIED,
        (
            r"ValidatingAdmissionPolicy '(?P<name>[^'\s]+)'"
            r"(?: with binding '(?P<binding>[^'\s]+)')?.* denied request"
        ),
    ),
    (Code.CREATION_QUOTA_EXCEEDED, rf"exceeded quota: (?P<name>[^,\s]+), {_FIGURES}"),
    (
        Code.CREATION_QUOTA_NEEDS_RESOURCES,
        r"failed quota: (?P<name>[^:\s]+): must specify (?P<what>[\w.]+)(?: for: (?P<containers>[\w,-]+))?",
    ),
    (
        Code.CREATION_LIMIT_RANGE,
        r"(?:m(?:in|ax)imum (?P<what>\S+) usage|max limit to request ratio) per (?:Container|Pod)",
    ),
    (Code.CREATION_POD_SECURITY, r'violates PodSecurity "(?P<name>[a-z]+):'),
    (Code.CREATION_SERVICE_ACCOUNT_MISSING, r'serviceaccount "(?P<name>[^"\s]+)" not found'),
    (Code.CREATION_RUNTIME_CLASS_MISSING, r'RuntimeClass "(?P<name>[^"\s]+)" not found'),
    (Code.CREATION_PRIORITY_CLASS_MISSING, r"no PriorityClass with name (?P<name>\S+) was found"),
    (
        Code.CREATION_PRIORITY_MISMATCH,
        r"value of (?P<what>priority|PreemptionPolicy) \(\S+\) must not be provided",
    ),
    (Code.CREATION_INVALID_TEMPLATE, r'Pod "[^"]*" is invalid: \[?(?P<what>[^:\s]+)'),
)

_COUNTABLE_REASONS: Final[Mapping[str, str]] = {
    Code.CREATION_WEBHOOK_DENIED: "an admission webhook denied the request",
    Code.CREATION_WEBHOOK_FAILED: "failed calling a webhook",
    Code.CREATION_POLICY_DENIED: "a ValidatingAdmissionPolicy denied the request",
    Code.CREATION_QUOTA_EXCEEDED: "exceeded a ResourceQuota",
    Code.CREATION_QUOTA_NEEDS_RESOURCES: "a ResourceQuota requires requests or limits",
    Code.CREATION_LIMIT_RANGE: "violates a LimitRange",
    Code.CREATION_POD_SECURITY: "violates PodSecurity",
    Code.CREATION_SERVICE_ACCOUNT_MISSING: "the ServiceAccount does not exist",
    Code.CREATION_RUNTIME_CLASS_MISSING: "the RuntimeClass does not exist",
    Code.CREATION_PRIORITY_CLASS_MISSING: "the PriorityClass does not exist",
    Code.CREATION_PRIORITY_MISMATCH: "the Pod contradicts its PriorityClass",
    Code.CREATION_INVALID_TEMPLATE: "the Pod is invalid",
}

OTHER_CREATION_REASON: Final = "not created for another reason"

_REASONS: Final = re.compile(r"Failed(?:To)?Create\w*|\w*Creat(?:e|ion)\w*Failed")
_POD_REFUSED: Final = re.compile(r'\b(?:pods "[^"]*" is forbidden|Pod "[^"]*" is invalid): ')
_EXISTS: Final = re.compile(r'([a-z]+)[\w.]* "([^"]+)" already exists$')


class CreationRefusal(NamedTuple):
    """The API server's rejection of a Pod: a cause code, the original message, and its parsed details."""

    code: str
    said: Quoted
    words: Mapping[str, str]

    @property
    def name(self) -> str:
        """The name of the quota, webhook or other object that the error cites; empty if none."""
        return self.words.get("name", "")

    @property
    def reason(self) -> str:
        """The kind of error, without names and figures."""
        return _COUNTABLE_REASONS.get(self.code, OTHER_CREATION_REASON)

    def quota_quantities(self, word: str) -> dict[str, str]:
        """Return the amounts that a quota's message lists as `requested`, `used` or `limited`."""
        return dict(pair.split("=") for pair in self.words[word].split(",") if pair)


def parse_creation_refusal(said: Quoted) -> CreationRefusal | None:
    """Parse why an object could not be created; None if the Event or status is about something else."""
    if not (_REASONS.fullmatch(said.reason) or _POD_REFUSED.search(said.message)):
        return None
    for code, pattern in _REFUSAL_PATTERNS:
        if found := re.search(pattern, said.message):
            words = {name: word for name, word in found.groupdict().items() if word}
            return CreationRefusal(code, said, words)
    return CreationRefusal(Code.CREATION_REFUSED, said, {})


def merge_repeated_refusals(newest_first: Iterable[Quoted]) -> list[Quoted]:
    """Join the Events that differ only in the name of the refused Pod, which is new at each try."""
    merged: dict[object, Quoted] = {}
    for index, said in enumerate(newest_first):
        *before, error = _POD_REFUSED.split(said.message, maxsplit=1)
        key = (said.by, said.reason, error) if before else index
        newest = merged.get(key, said)
        merged[key] = replace(newest, since=min(newest.since, said.since))
    return list(merged.values())


def may_report_refusal(stored: bytes) -> bool:
    """Return False for JSON in whose texts `parse_creation_refusal` would find nothing. This is quick."""
    has_reason = b"Creat" in stored and b"Failed" in stored
    return has_reason or b" is forbidden: " in stored or b" is invalid: " in stored


def refusal_in_status(facts: JobFacts | None) -> CreationRefusal | None:
    """Return the refusal that the status of a job reports; None if it reports none, or the job has ended."""
    status = facts.operator_status if facts and not facts.has_ended else None
    return parse_creation_refusal(status.said) if status and status.said else None


def is_duplicate_creation(message: str, children: Iterable[Ref]) -> bool:
    """Whether a message only says that child objects of a job "already exist", which is harmless.

    A controller with a stale cache tries to create them twice.
    """
    if not message.endswith("already exists"):
        return False
    own = {(plural(child.kind).lower(), child.name) for child in children}
    return all(found and found.groups() in own for found in map(_EXISTS.search, message.splitlines()))
