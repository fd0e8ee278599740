"""The reports of kube-scheduler and provisioners while a Pod is bound. Source: its bindingCycle."""

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from ganger.interpreting.findings.finding import Quoted

_FAILED: Final = re.compile(
    r'running (?:Pre)?Bind plugin "([^"\s]+)"|^[Bb]inding rejected|^node "[^"]+" not found'
)
_REFUSED: Final = re.compile(r"binding of Pod \S+ to node \S+ was refused: ")
"""In a Pod's condition, from a `ganger schedule` of any release."""
_WEBHOOK: Final = re.compile(r'webhook "([^"\s]+)"')
_POLICY: Final = re.compile(r"ValidatingAdmissionPolicy '([^'\s]+)'")
_DENIED: Final = re.compile(r"denied (the )?request|is forbidden")


class BindFailure(NamedTuple):
    """The plugin, webhook or policy that failed a Pod's binding, if named. No retry helps a denial."""

    plugin: str
    webhook: str
    policy: str
    is_denied: bool


def parse_bind_failure(message: str, *, is_known: bool = False) -> BindFailure | None:
    """Parse a binding failure from a PodScheduled message; else None. `is_known` forces a result."""
    failed, webhook, policy = _FAILED.search(message), _WEBHOOK.search(message), _POLICY.search(message)
    if failed is None and not (is_known or is_refused_binding(message)):
        return None
    return BindFailure(
        (failed and failed[1]) or "",
        webhook[1] if webhook else "",
        policy[1] if policy else "",
        bool(_DENIED.search(message)),
    )


def is_refused_binding(message: str) -> bool:
    """Whether a message of `ganger schedule` says that the API server refused a binding or its dry run."""
    return _REFUSED.match(message) is not None


def provisioning_failure(events: Sequence[Quoted]) -> Quoted | None:
    """Return a PVC's latest ProvisioningFailed Event, unless a success followed. Pass the newest first."""
    results = (each for each in events if each.reason in ("ProvisioningFailed", "ProvisioningSucceeded"))
    last = next(results, None)
    return last if last is not None and last.reason == "ProvisioningFailed" else None
