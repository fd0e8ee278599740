"""The kinds about volumes and devices that were not read, and how to get them."""

import shlex
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Final

from ganger.domain.errors import NotFound
from ganger.domain.kube.kinds import NODE, RESOURCE_CLAIM, RESOURCE_SLICE, Kind
from ganger.domain.kube.wording import first_few
from ganger.domain.objects import Pod, PodStage
from ganger.domain.state.state import State
from ganger.domain.state.unread_claims import never_read_kinds, unread_device_kinds, unread_volume_kinds
from ganger.interpreting.workloads.jobs.owners import normalize_kind
from ganger.interpreting.workloads.read_scope import (
    describe_unreadable,
    forbidden_resources,
    is_listing_forbidden,
    unreadable_kinds,
)

_IF_STARTED: Final = ", unless it has only just started"


def unread_kinds_needed_by(state: State, pods: Sequence[Pod]) -> list[Kind]:
    """Return the volume and device kinds that ganger did not read, but needs to check that the Pods fit."""
    kinds = [kind for pod in pods for kind in unread_volume_kinds(state, pod)]
    kinds += [kind for pod in pods for kind in unread_device_kinds(state, pod)]
    if (
        RESOURCE_CLAIM not in kinds
        and any(needs_devices(state, pod) for pod in pods)
        and _has_unread_device_claims(state)
    ):
        kinds.append(RESOURCE_CLAIM)
    return list(dict.fromkeys(kinds))


def kubectl_get_advice_sentence(kinds: Iterable[Kind]) -> str:
    """Return a sentence that advises the user to save the unread kinds with `kubectl get`."""
    return f"Save what was not read {_kubectl_get_clause(kinds)}"


def unread_kinds_hint(state: State, kinds: Sequence[Kind]) -> str:
    """Return a hint on how to get the unread kinds: an RBAC rule to add, or else a kubectl command."""
    return describe_missing_rbac_rule(state, kinds) or f"save them {_kubectl_get_clause(kinds)}"


def describe_missing_rbac_rule(state: State, kinds: Sequence[Kind]) -> str | None:
    """Describe the RBAC rule that ganger lacks to read `kinds`; None if RBAC is not the cause."""
    if (observed := state.observed) is None:
        return None
    is_recorded = observed.source == "watch" and (NODE.name, "") in state.listed  # it lists and watches
    if is_recorded and not forbidden_resources(state):
        resources = ", ".join(kind.resource for kind in kinds)
        return f"the ClusterRole of the recorder needs `list` and `watch` on {resources}{_IF_STARTED}"
    resources = ", ".join(kind.resource for kind in kinds if is_listing_forbidden(state, kind))
    return f"your ClusterRole needs `list` on {resources}" if resources else None


def find_forbidden_kind(state: State, word: str) -> Kind | None:
    """Return the kind called `word` (normalized) if RBAC forbade listing it; else None."""
    for plural, _, group in (each.partition(".") for each in forbidden_resources(state)):
        if normalize_kind(plural) == word:
            return Kind(name=word, group=group, versions=(), plural=plural)
    return None


@contextmanager
def doubting_not_found(state: State, namespace: str) -> Iterator[None]:
    """Add to a NotFound in the block that the object may be unreadable. An empty `namespace` means any."""
    try:
        yield
    except NotFound as error:
        if kinds := unreadable_kinds(state, namespace):
            raise NotFound(f"{error}. It may exist, since {describe_unreadable(kinds)}") from error
        raise


def _kubectl_get_clause(kinds: Iterable[Kind]) -> str:
    plurals = ",".join(dict.fromkeys(kind.plural for kind in kinds))
    return f"with `kubectl get {shlex.quote(plurals)} -A -o yaml` and give that file, too"


def describe_unread_kinds(state: State, kinds: Sequence[Kind]) -> str:
    """Describe which kinds ganger did not read and how to supply them, and any unparsable ResourceSlice."""
    slices = sorted(state.devices.not_understood) if RESOURCE_SLICE in kinds else []
    missing = [kind for kind in kinds if kind is not RESOURCE_SLICE or not slices]
    sentences = [f"ganger does not understand ResourceSlice {first_few(slices)}"] if slices else []
    if forbidden := [kind.plural for kind in missing if is_listing_forbidden(state, kind)]:
        sentences.append(f"ganger could not read {', '.join(dict.fromkeys(forbidden))}")
    if allowed := [kind for kind in missing if not is_listing_forbidden(state, kind)]:
        sentences.append(kubectl_get_advice_sentence(allowed))
    return ". ".join(sentences)


def needs_devices(state: State, pod: Pod) -> bool:
    return bool(pod.spec.entries or state.requests_served_by_devices(pod.spec))


def _has_unread_device_claims(state: State) -> bool:
    """Whether Pods on nodes have claims that were not read, so that their devices seem to be free."""
    no_claims = never_read_kinds(state, RESOURCE_CLAIM)
    for pod in state.pods.values():
        if needs_devices(state, pod) and state.stage_of(pod) is PodStage.BOUND:
            names = state.claimant_of(pod).claim_names_by_entry().values()
            if no_claims or any(
                name and f"{pod.namespace}/{name}" not in state.devices.claims for name in names
            ):
                return True
    return False
