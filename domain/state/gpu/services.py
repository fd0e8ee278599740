"""The Pods that a service (Deployment, StatefulSet or ReplicaSet) has lost, under the policy `gpu`.

A service has no gang, so its vacancies are stored apart, in `lost_replicas`. A vacancy is recorded when a
Pod leaves its node. It is dropped once the service has all the Pods that it wants, whether a Pod or the
service has changed. So the order of the watches does not matter, and a service never has more vacancies than
`replicas`.
"""

from typing import Final

from ganger.domain import events as ev
from ganger.domain.objects import Pod, Vacancy
from ganger.domain.state.state import State
from ganger.domain.state.wanted_pods import still_wanted_vacancies

_KINDS: Final = frozenset({"Deployment.apps", "ReplicaSet.apps", "StatefulSet.apps"})


def bound_and_pending_replicas(state: State, service: str) -> tuple[set[str], set[str]]:
    """The keys of the bound Pods of `service`, and of its pending Pods. Terminating Pods are left out."""
    if state.gpu.replicas is None:
        state.gpu.replicas = {}
        for pod in state.pods.values():
            index_replica(state, pod.key, None)
    return state.gpu.replicas.get(service, (set(), set()))


def index_replica(state: State, key: str, former_service: str | None) -> None:
    """Bring `State.gpu.replicas` up to date with the Pod `key`, which may be gone."""
    index, pod = state.gpu.replicas, state.pods.get(key)
    if index is None:
        return  # it is built from all Pods once a service has lost one
    if former_service is not None and former_service in index:
        bound, pending = index[former_service]
        bound.discard(key)
        pending.discard(key)
        if not bound and not pending:
            del index[former_service]
    if pod is not None and pod.service is not None and pod.deletion is None and not pod.terminal:
        bound, pending = index.setdefault(pod.service, (set(), set()))
        if pod.node is None:
            pending.add(key)
        else:
            bound.add(key)


def add_replica_vacancy(state: State, service: str, vacancy: Vacancy, at: int) -> None:
    _store_lost_replicas(state, service, [*state.gpu.lost_replicas.get(service, ()), vacancy], at)


def fill_replica_vacancy(state: State, service: str, pod: Pod, at: int) -> None:
    """Count a newly placed Pod as the replacement of a replica lost on the same node, if any."""
    lost = list(state.gpu.lost_replicas.get(service, ()))
    if filled := next((vacancy for vacancy in lost if vacancy.node == pod.node), None):
        lost.remove(filled)
    _store_lost_replicas(state, service, lost, at)


def refresh_service_vacancies(state: State, changed: ev.ObjectObserved | ev.ObjectGone, at: int) -> None:
    if changed.kind in _KINDS:
        bare_kind, _, _ = changed.kind.partition(".")
        service = f"{bare_kind}/{changed.key}"
        _store_lost_replicas(state, service, list(state.gpu.lost_replicas.get(service, ())), at)


def _store_lost_replicas(state: State, service: str, lost: list[Vacancy], at: int) -> None:
    """Store a service's lost replicas, except those that have expired or need no replacement."""
    state.gpu.lost_replicas.pop(service, None)
    if not lost or state.policy is None or not (keep_us := state.policy.hold_for_lost_member_us):
        return
    recent = []
    for vacancy in lost:
        assert vacancy.since_us is not None  # a replica is lost only once it has left its node
        if at < vacancy.since_us + keep_us:
            recent.append(vacancy)
    if not recent:
        return
    bound, _ = bound_and_pending_replicas(state, service)
    # If the service cannot be read, the Pod may have gone in a scale-down. Then nothing is kept.
    if wanted := still_wanted_vacancies(state.read_objects, recent, {service: len(bound)}, if_unknown=False):
        state.gpu.lost_replicas[service] = tuple(wanted)
