"""The part of a cluster that its source has read: namespaces, kinds, and what an API server forbade.

Answers depend only on the value `ReadScope`. The sentences in `lacks` are for people.
"""

from collections.abc import Container, Iterator, Mapping, Sequence
from typing import Final

from ganger.domain.events import SchedulerConfigured
from ganger.domain.events.observed_events import FULL_SCOPE, ReadScope
from ganger.domain.events.upcasters import stated_scope
from ganger.domain.kube.kinds import CLAIM_KINDS, NAMESPACE, NODE, POD, PRIORITY_CLASS, Kind
from ganger.domain.kube.wording import plural
from ganger.domain.state.state import State
from ganger.interpreting.findings.commands import Command
from ganger.interpreting.redaction.pseudonyms import is_like_pseudonym

ASK_A_SERVER: Final = "ask your cluster's ganger server with --server URL"
DUMP_COMMAND: Final = Command("ganger", "dump", ("-o", "dump.json"))

_USERS_OF_CAPACITY: Final = (POD.name, "ResourceClaim", "Workload")
_RULE: Final = "Missing in a ClusterRole: `list` on "
_BY_KUBECTL: Final = "the user who saved the objects may not list "


def scope_of(state: State) -> ReadScope:
    """Return the limits of what was read of the cluster."""
    observed = state.observed
    return FULL_SCOPE if observed is None else stated_scope(observed.scope, observed.lacks)


def scope_of_rights(forbidden: Mapping[Kind, str | None], namespaces: Sequence[str]) -> ReadScope:
    """Return the scope of a user who may list the `forbidden` kinds in `namespaces`, or nowhere (None)."""
    resources = tuple(kind.resource for kind in forbidden)
    has_own_pods = any(place for kind, place in forbidden.items() if kind.resource == POD.resource)
    return ReadScope(
        forbidden=resources, incomplete=resources, namespaces=tuple(namespaces) if has_own_pods else ()
    )


def describe_forbidden_kinds(forbidden: Mapping[Kind, str | None], optional: Container[str]) -> Iterator[str]:
    """Yield sentences on the kinds that the user may not list, with the missing RBAC rule.

    `forbidden` maps each kind to the only namespace that was readable, or to None. Volumes and devices share
    a sentence, and so do the `optional` resources.
    """
    claims = {kind.resource for kind in CLAIM_KINDS}
    for kind, namespace in forbidden.items():
        if kind.resource not in claims and kind.resource not in optional:
            read = "could not be read" if namespace is None else f"were read in namespace {namespace} only"
            yield f'{kind.resource} {read}. {_RULE}`{kind.plural}` in API group "{kind.group}"'
    for what, among in (("volumes and devices", claims), ("jobs, policies and Events", optional)):
        if resources := ", ".join(kind.resource for kind in forbidden if kind.resource in among):
            yield f"not all {what} could be read. {_RULE}{resources}"


def describe_kubectl_refusal(what: str, plural: str) -> str:
    """Return a sentence that some objects, such as Nodes, are missing as kubectl could not list them."""
    return f"{what} were not read: {_BY_KUBECTL}{plural}"


def forbidden_resources(state: State) -> tuple[str, ...]:
    """The resources that the user may not list in all namespaces, such as `jobs.batch`."""
    return scope_of(state).forbidden


def is_listing_forbidden(state: State, kind: Kind) -> bool:
    """Whether the user lacks the right to list this kind in all namespaces."""
    forbidden = forbidden_resources(state)
    return kind.resource in forbidden or kind.plural in forbidden


def unreadable_kinds(state: State, namespace: str = "") -> list[str]:
    """Return the kinds with unreadable objects that are cluster-wide, or in `namespace` (empty: in any)."""
    entries = scope_of(state).unreadable
    return sorted({each.kind for each in entries if not namespace or each.namespace in ("", namespace)})


def has_unreadable(state: State, kind: str, namespace: str = "") -> bool:
    scope = state.observed and state.observed.scope
    return bool(scope and scope.unreadable) and kind in unreadable_kinds(state, namespace)


def unreadable_kinds_affecting(state: State, namespace: str) -> list[str]:
    """Return the unreadable kinds of a namespace, and those that may use nodes or quota elsewhere."""
    own = unreadable_kinds(state, namespace)
    return [kind for kind in unreadable_kinds(state) if kind in own or kind in _USERS_OF_CAPACITY]


def describe_unreadable(kinds: Sequence[str]) -> str:
    return f"some {' and '.join(map(plural, kinds))} could not be read"


def may_be_excerpt(state: State) -> bool:
    """Return True for files with objects of the user's choice. A whole dump has Namespaces, or refusals."""
    is_saved = state.observed is not None and state.observed.source == "objects"
    has_asked_for_all = state.other_objects.get(NAMESPACE.name) or forbidden_resources(state)
    return is_saved and not has_asked_for_all and not _has_listed_from_server(state)


def readable_namespaces(state: State) -> set[str]:
    """Return the namespaces to which the user's right to list Pods is limited; empty if all or none."""
    return set(scope_of(state).namespaces)


def summarize_missing_rights(lacks: Sequence[str], scope: ReadScope) -> list[str]:
    """Replace the messages about missing RBAC rights by one sentence. Leave other messages as they are."""
    others = [each for each in lacks if _RULE not in each and _BY_KUBECTL not in each]
    if scope.namespaces:
        nodes = ", and no Nodes" if NODE.resource in scope.forbidden else ""
        missing = f"only namespace {' and '.join(scope.namespaces)} could be read{nodes}"
    elif len(lacks) - len(others) <= 1:
        return list(lacks)
    elif POD.resource in scope.forbidden and POD.resource in scope.incomplete:
        missing = "no Pod could be read; -n NAME chooses another namespace"
    else:
        missing = f"`list` on {', '.join(scope.forbidden)}"
    return [f"missing rights: {missing}. For a full answer, {ASK_A_SERVER}", *others]


SNAPSHOT_SOURCES: Final = ("objects", "api")
"""The kinds of sources that are one moment of a cluster."""

SOME_NAMESPACES: Final = (
    "only some namespaces are recorded: Pods of others use the Nodes too, and are not known"
)


def recorded_namespaces(state: State) -> set[str] | None:
    """Return the namespaces that were read, if `-n` or missing rights limited them; else None."""
    if not scope_of(state).some_namespaces:
        return readable_namespaces(state) or None
    return {name for _, name in state.listed if name} | {pod.namespace for pod in state.pods.values()}


def _has_listed_from_server(state: State) -> bool:
    """Whether ganger itself listed the objects from an API server.

    Volume and device kinds are no proof, since an empty list in a user's file can mark those as listed.
    """
    return bool({name for name, _ in state.listed} - {kind.name for kind in CLAIM_KINDS})


def has_listed_all(state: State, kind: Kind) -> bool:
    """Whether ganger listed all objects of a cluster-scoped kind from an API server without an error."""
    observed = state.observed
    if observed is None or not (observed.source == "api" or _has_listed_from_server(state)):
        return False
    scope = scope_of(state)
    return not (scope.unknown or kind.resource in scope.incomplete or has_unreadable(state, kind.name))


def may_lack_crd(state: State, kind: Kind) -> bool:
    """Return True if ganger has read an API server, and has no sign that it serves this custom resource."""
    if "." not in kind.group or not _has_listed_from_server(state):
        return False
    simulated = {each.name for each in (NODE, *CLAIM_KINDS)}
    if is_snapshot_without_history(state) and simulated.issuperset(name for name, _ in state.listed):
        return False  # the saved objects of a simulated cluster, which takes all kinds of jobs
    if is_listing_forbidden(state, kind) or state.read_objects.get(kind.qualified_name):
        return False
    is_listed = any(name == kind.qualified_name for name, _ in state.listed)
    return not is_listed or kind.resource in scope_of(state).incomplete


def is_crd_not_installed(state: State, kind: Kind) -> bool:
    """Whether a live cluster is known not to serve this kind of custom resource.

    A dump or a record is no proof: its writer may not have known the kind, or a recorder may lack the right.
    """
    return is_live(state) and may_lack_crd(state, kind) and has_listed_all(state, kind)


def may_have_turned_off(state: State, kind: Kind) -> bool:
    """Whether an API server did not offer one of Kubernetes' kinds of groups or devices for listing.

    Every cluster has PriorityClasses. The releases of ganger that do not log their list do not log the
    lists of groups either, so their dumps and records say nothing about this.
    """
    listed = {name for name, _ in state.listed}
    if PRIORITY_CLASS.name not in listed or kind.name in listed:
        return False
    return not is_listing_forbidden(state, kind) and kind.resource not in scope_of(state).incomplete


def is_live(state: State) -> bool:
    """Whether the objects come straight from an API server, and not from a dump or a record."""
    return state.observed is not None and state.observed.source == "api"


def lacks_other_namespaces(state: State, *, for_certain: bool = False) -> bool:
    """Whether the Pods of only some namespaces were read, so that the usage of nodes is incomplete.

    An API server and `ganger dump` report this. For other files, it is guessed if all Pods are in one
    namespace, unless `for_certain` is set.
    """
    scope = scope_of(state)
    is_refused = POD.resource in scope.incomplete or POD.resource in scope.forbidden
    if is_refused or scope.namespaces or scope.some_namespaces or scope.unknown:
        return True
    if state.observed is None or state.observed.source == "api" or _has_listed_from_server(state):
        return False
    return (
        not for_certain
        and is_snapshot_without_history(state)
        and len({pod.namespace for pod in state.pods.values()}) == 1
    )


def describe_plugins_on_pseudonyms(state: State, config: SchedulerConfigured) -> str | None:
    """Return why a simulation of `state` under `config` proves nothing, if a plugin meets pseudonyms."""
    if not (config.added_plugins and is_redacted(state)):
        return None
    plugins = ", ".join(sorted(config.added_plugins))
    return f"the log is redacted, and {plugins} cannot read its pseudonyms, so use the original log"


def is_redacted(state: State) -> bool:
    """Return True if the names of the cluster are pseudonyms, as the name and the uid of a node show."""
    node = next(iter(state.node_records.values()), None)
    return node is not None and is_like_pseudonym(f"{node.key}/{node.uid}")


def is_snapshot_without_history(state: State) -> bool:
    return state.observed is not None and set(state.observed.source.split(" and ")) <= set(SNAPSHOT_SOURCES)
