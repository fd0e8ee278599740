"""Pods that share a ReadWriteOnce disk. They can run together only on one node."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.host_ports import ports_conflict
from ganger.domain.kube.kinds import CSI_DRIVER, PERSISTENT_VOLUME_CLAIM
from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.kube.pod_affinity import counts_for_spread, term_selects_peer
from ganger.domain.kube.wording import first_few
from ganger.domain.objects import Pod
from ganger.domain.state.unread_claims import never_read_kinds
from ganger.domain.volumes.attaching import attaches_to_one_node
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Quoted, Remedy
from ganger.interpreting.findings.remedy_kinds import Fix
from ganger.interpreting.quota.gang_queues import sum_by_resource
from ganger.interpreting.workloads.controllers.free_room import FreeRoom
from ganger.interpreting.workloads.reporters import kubelet
from ganger.why.case.case import Case
from ganger.why.checks.common.pod_faults import PodFault, needed_pod_count
from ganger.why.checks.scheduling.unplaced_pods import unplaced_pods

SHARED_CLAIM_CURES: Final = (
    "use a ReadWriteMany volume, or ReadOnlyMany if the Pods only read it",
    "give each Pod its own claim, for example by an ephemeral volume",
)


def shared_disk_findings(case: Case) -> Iterator[Finding]:
    """Yield a finding for each shared disk whose Pods are not placed yet, and cannot be on one node."""
    unplaced = [pod for each in unplaced_pods(case) for pod in each.pods]
    if not unplaced:
        yield from findings_of_simulated_placement(case)
        return
    pods = [*case.job.bound, *unplaced]
    for key, users in _users_of_shared_claims(pods).items():
        # The job may do without its largest Pods.
        by_size = sorted(users, key=lambda pod: pod.spec.shape.requests, reverse=True)
        needed = by_size[_count_spare_pods(case, pods) :]
        if len(needed) > 1 and _is_one_node_disk(case, key) and (why := _why_not_on_one_node(case, needed)):
            yield _finding(case, key, users, f"they need several nodes because {why}")


def findings_of_simulated_placement(case: Case) -> Iterator[Finding]:
    """Yield a finding for each shared disk whose new Pods a simulation has put on several nodes."""
    if case.forked_at is None or case.state.observed is None or not case.state.volumes.claims:
        return
    whole = case.for_whole_job()
    for key, users in whole.cached(_bound_users_of_shared_claims).items():
        nodes = Counter(str(pod.node) for pod in users)
        is_split = len(users) - max(nodes.values()) > _count_spare_pods(whole, whole.job.bound)
        is_new = any(pod.manifest > case.forked_at for pod in users)
        if not (is_split and is_new) or (is_disk := _is_one_node_disk(case, key)) is False:
            continue
        placement = f"the scheduler would put them on {first_few(sorted(nodes))}"
        if is_disk is None:
            doubt = f"{placement}, and no CSIDriver says whether the volume must be attached"
        elif why := _why_not_on_one_node(case, users):
            yield _finding(whole, key, users, f"they need several nodes because {why}")
            continue
        else:
            doubt = f"{placement}, unless a required pod affinity keeps them on the same node"
        yield replace(_finding(whole, key, users, doubt), status=Effect.UNKNOWN)


def findings_of_disks_in_use(case: Case) -> Iterator[Finding]:
    """Yield a doubt for each disk of a simulated Pod that an earlier job uses on another node."""
    if case.state.observed is None or not case.state.volumes.claims:
        return
    for key, (pod, holder) in _claims_used_on_other_nodes(case).items():
        claim = Ref.parse(f"{PERSISTENT_VOLUME_CLAIM.name}/{key}")
        use = claim, " is ReadWriteOnce, and ", Ref.parse(holder.subject), f" uses it on {holder.node}"
        wait = f"on {pod.node}, the new Pod would wait until the volume is free"
        cure = "to run both, keep them on one node, or use a ReadWriteMany volume"
        yield Finding(
            code=Code.SCHEDULING_SHARED_DISK, status=Effect.UNKNOWN, summary=use, clauses=((wait,), (cure,))
        )


def _claims_used_on_other_nodes(case: Case) -> dict[str, tuple[Pod, Pod]]:
    """Return a new Pod of the job and the first user of its disk, by claim, if their nodes differ."""
    own = {pod.key for pod in case.job.pods}
    new_users: dict[str, list[Pod]] = {}
    for pod in case.job.bound:
        if pod.spec.volumes and pod.manifest > (case.forked_at or 0):
            for key in pod.spec.volumes.claim_keys(pod.key):
                new_users.setdefault(key, []).append(pod)
    conflicts = {}
    for key, pods in new_users.items():
        if not _is_one_node_disk(case, key):
            continue
        users = (case.state.pods[each] for each in case.state.claims.cluster.users.get(key, ()))
        staying = (each for each in users if each.deletion is None)
        holder = min(staying, key=lambda each: (each.phase != "Running", each.manifest), default=pods[0])
        if holder.key not in own and (apart := [pod for pod in pods if pod.node != holder.node]):
            conflicts[key] = apart[0], holder
    return conflicts


def shared_disk_fault(case: Case, pod: Pod, event: Quoted | None) -> PodFault | None:
    """Return the fault of a bound Pod whose disk its own job uses on another node.

    `event` is its last warning. A Multi-Attach error expires, so the objects alone can show the fault, too.
    """
    error = event if event and kubelet.is_multi_attach_error(event.message) else None
    whole = case.for_whole_job()
    for key in pod.spec.volumes.claim_keys(pod.key) if pod.spec.volumes else ():
        users = whole.cached(_bound_users_of_shared_claims).get(key, [])
        if all(each.node == pod.node for each in users):
            continue
        is_reported = error is not None and _is_about_claim(case, error, key, users)
        if is_reported or _is_held_elsewhere(case, key, pod, users):
            nodes = first_few(sorted({str(each.node) for each in users}))
            return PodFault(
                Code.STARTUP_ATTACH_FAILED,
                (
                    "its Pods are on different nodes, but share ",
                    Ref.parse(f"{PERSISTENT_VOLUME_CLAIM.name}/{key}"),
                    ", which is ReadWriteOnce",
                ),
                ((f"{len(users)} Pods use the volume on {nodes}, and only one node can attach it",),),
                whole.cached(partial(_cures, users=users), (_cures, key)),
                error,
            )
    return None


def is_shared_within_job(case: Case, claim_key: str) -> bool:
    whole = case.for_whole_job()
    unplaced = (pod for each in unplaced_pods(whole) for pod in each.pods)
    return claim_key in _users_of_shared_claims([*whole.job.bound, *unplaced])


def may_share_one_node_disk(case: Case, pods: Sequence[Pod]) -> bool:
    """Whether these unbound Pods share a disk, with each other or a bound Pod, that may allow one node."""
    keys = {key for pod in pods if pod.spec.volumes for key in pod.spec.volumes.claim_keys(pod.key)}
    shared = [*_users_of_shared_claims(pods), *filter(case.state.claims.cluster.users.get, keys)]
    return any(_is_one_node_disk(case, key) is not False for key in shared)


def _bound_users_of_shared_claims(case: Case) -> dict[str, list[Pod]]:
    return _users_of_shared_claims(case.job.bound)


def _users_of_shared_claims(pods: Iterable[Pod]) -> dict[str, list[Pod]]:
    users: dict[str, list[Pod]] = {}
    for pod in pods:
        if pod.spec.volumes and pod.deletion is None:
            for key in pod.spec.volumes.claim_keys(pod.key):
                users.setdefault(key, []).append(pod)
    return {key: each for key, each in users.items() if len(each) > 1}


def _count_spare_pods(case: Case, pods: Sequence[Pod]) -> int:
    return max(len(pods) - (needed_pod_count(case.job) or len(pods)), 0)


def _is_one_node_disk(case: Case, key: str) -> bool | None:
    objects = case.state.volumes
    if (claim := objects.claims.get(key)) is None:
        return False
    found = attaches_to_one_node(objects, claim)
    if found is None and objects.volume_of(claim) and not never_read_kinds(case.state, CSI_DRIVER):
        return True  # Kubernetes attaches the volumes of a driver that has no CSIDriver
    return found


def _is_about_claim(case: Case, event: Quoted, key: str, users: Sequence[Pod]) -> bool:
    if (claim := case.state.volumes.claims.get(key)) is not None:
        return claim.volume == kubelet.parse_volume_name(event.message)
    names = kubelet.parse_volume_users(event.message)
    return any(pod.name in names for pod in users)


def _is_held_elsewhere(case: Case, key: str, pod: Pod, users: Sequence[Pod]) -> bool:
    if not _is_one_node_disk(case, key):
        return False
    objects = case.state.volumes
    nodes = {each.node for each in users if each.phase == "Running"}
    nodes.update(
        each.node for each in objects.attachments.values() if each.volume == objects.claims[key].volume
    )
    return len(nodes) == 1 and pod.node not in nodes


def _why_not_on_one_node(case: Case, pods: Sequence[Pod]) -> str:
    """Return what keeps the Pods apart even on empty nodes; empty if nothing is known to."""
    namespaces = case.state.nodes.pods_on_nodes.namespaces
    examples = {replace(pod.spec.shape, peer=None): pod for pod in pods}.values()
    for pod in examples:
        others = [each.spec for each in pods if each is not pod]
        terms = pod.spec.peer.terms.anti_affinity if pod.spec.peer.terms else ()
        if any(term_selects_peer(term, other.peer, namespaces) for term in terms for other in others):
            return "their anti-affinity keeps them apart"
        if any(ports_conflict(pod.spec.shape.host_ports, other.shape.host_ports) for other in others):
            return "they use the same host port"
    room = FreeRoom(case.state, is_empty=True)
    if not all(room.count_fitting_pods([pod]) for pod in examples):
        return ""  # the size of their future nodes is unknown
    common = set.intersection(*(set(room.eligible_nodes(pod)) for pod in examples))
    nodes = [case.state.nodes.facts(name) for name in common]
    if not nodes:
        return "no node suits the selectors and tolerations of them all"
    total = sum_by_resource({name: int(amount) for name, amount in pod.spec.shape.requests} for pod in pods)
    if not any(all(int(node.allocatable.get(name, 0)) >= total[name] for name in total) for node in nodes):
        return "no node is large enough for them all"
    for rule in (each for pod in examples for each in pod.spec.shape.spread if each.hard):
        domains = {node.labels[rule.topology_key] for node in nodes if rule.topology_key in node.labels}
        counted = sum(counts_for_spread(rule, pod.namespace, pod.spec.peer) for pod in pods)
        if len(domains) > 1 and counted > rule.max_skew:
            return "their topology spread constraint keeps them apart"
    return ""


def _finding(case: Case, key: str, users: Sequence[Pod], why: str) -> Finding:
    return Finding(
        code=Code.SCHEDULING_SHARED_DISK,
        status=Effect.WOULD_BLOCK,
        summary=_sharing_clause(key, users),
        clauses=((why,),),
        remedies=_cures(case, users),
    )


def _sharing_clause(key: str, users: Sequence[Pod]) -> Phrase:
    claim = Ref.parse(f"{PERSISTENT_VOLUME_CLAIM.name}/{key}")
    return f"{len(users)} of its Pods share ", claim, ", which is ReadWriteOnce and attaches to one node only"


def _cures(case: Case, users: Sequence[Pod]) -> tuple[Remedy, ...]:
    cures = list(SHARED_CLAIM_CURES)
    if case.ref.kind == "Deployment" and case.job.replicas_without_surge == 1:
        cures.insert(0, "set spec.strategy.type to Recreate, so that a rollout frees the volume first")
    elif not _why_not_on_one_node(case, users):
        cures.insert(
            0, "keep the Pods on the same node, by a required pod affinity on kubernetes.io/hostname"
        )
    return tuple(Remedy(kind=Fix.FIX_VOLUME, phrase=(each,)) for each in cures)
