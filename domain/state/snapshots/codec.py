"""The encoding of a State: the contents of a snapshot, and how a copy is made.

Only what cannot be derived is encoded. Indexes, counts and the order of the queue are built again on
decoding, so they can change without a new format.

A snapshot is a cache, which a new release may throw away. But a pruned or exported log (a *window*) begins
with an encoded State, and has no events from which to fold it again. So old formats must stay readable. The
fields are encoded as an array, without their names: a new field goes to the end, and has a default.
"""

import msgspec

from ganger.domain.errors import CorruptLog
from ganger.domain.events import ClusterObserved, SchedulerConfigured
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.objects import (
    NodeAbsence,
    NodeRecord,
    PriorityClassFacts,
    SchedulingSpec,
    StoredObject,
    Vacancies,
    Vacancy,
)
from ganger.domain.queue.queue import Entity, LastOutcome
from ganger.domain.state.asks import refused_request_of
from ganger.domain.state.budgets import DisruptionBudget
from ganger.domain.state.claims.claim_index import ClaimIndex
from ganger.domain.state.daemon_nominations import derive_daemon_nominations
from ganger.domain.state.gpu.policy_state import HeldNodes, JobRecord, Setbacks
from ganger.domain.state.read_objects import ReadObject
from ganger.domain.state.snapshots.columns import GroupColumns, PodColumns, SpecColumns
from ganger.domain.state.snapshots.short_forms import shortened
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import SpecCache

FORMAT = 23
"""The newest version of the encoded form."""

_PLAIN_FORMAT = 22
"""The version of a State that needs nothing of `FORMAT`. 0.9.0 can read a log that begins with such a State,
so a prune does not take away the way back to that release."""

_FIRST_COMPARABLE_FORMAT = 21
"""Since this version, the encoded State has only gained elements at its end."""

SNAPSHOT_FORMAT = FORMAT + 3
"""The version of a store's snapshots; others are not used. It grows with `FORMAT`, but is three ahead, since
it has also grown alone: snapshots up to 21 were folded without a check of the events' hashes, those of 22
lack the Workloads of groups, and those of 25 leave out empty elements at their end."""

LAYOUT_DIGEST = "7fc5503f8c406231"
"""A digest of the fields and types of all structs in this FORMAT. A test fails if one of them changes."""

READABLE_FORMATS = (7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, FORMAT)
"""The versions in which a window of a log may begin. Each lacks what its row and the rows above it name.

22  declared features, image volumes, and the lack of a preemptionPolicy: see `reread_manifests`
21  gated preemptors; why gangs are short
20  the `scope` of a source
19  the `operator_job` of Pods
18  the `gpuResources` of a recorder
17  the records of jobs; the kind in the name of a vacancy's owner
16  setbacks and turns
15  the services and deadlines of Pods; waits by the cluster's times; holds; preferred topologies of groups
14  everything of the policy `gpu`, which takes the Pods of such a State for ones that never end
13  refused topologies
12  refused bindings and short gangs
11  the kinds that are only read
10  the `listed` kinds
 9  volumes and claims
 8  observed clusters
 7  `absent` nodes, and which deletions were observed: Pods on nodes that were missing then stay
"""


class _EncodedState(msgspec.Struct, array_like=True, kw_only=True):
    """The parts of a State that are encoded: all others can be derived from them."""

    format: int
    position: int
    at: int
    config: SchedulerConfigured
    pods: PodColumns
    groups: GroupColumns
    composites: GroupColumns
    nodes: list[tuple[NodeRecord, NodeFacts]]
    priority_classes: dict[str, PriorityClassFacts]
    kept: dict[str, list[StoredObject]]
    """`State.other_objects`, by kind."""
    budgets: list[DisruptionBudget]
    namespaces: dict[str, dict[str, str]]
    entities: list[Entity]
    last_changes: list[int]
    absent: dict[str, NodeAbsence] = {}
    observed: ClusterObserved | None = None
    specs: SpecColumns | None = None
    """The values of `pods.specs`. Up to version 9 they are in that column."""
    listed: list[tuple[str, str]] = []
    read_objects: dict[str, list[ReadObject]] = {}
    vacancies: dict[str, Vacancies] = {}
    lost_replicas: dict[str, tuple[Vacancy, ...]] = {}
    holds: dict[str, HeldNodes] = {}
    turns: dict[str, int] = {}
    setbacks: Setbacks = msgspec.field(default_factory=Setbacks)
    jobs: dict[str, JobRecord] = {}
    ahead: dict[str, tuple[int, int]] = {}
    failures: dict[str, int] = {}
    workloads: dict[str, str] = {}
    """`Group.workload` by the group's subject."""
    gated_preemptors: dict[str, int] = {}
    short_by_binding: dict[str, int | None] = {}
    without_preemption_policy: list[str] = []
    """The subjects of the groups that lack it."""


_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(_EncodedState).decode
_elements_of = msgspec.msgpack.Decoder(list[msgspec.Raw]).decode


def format_of(state: State) -> int:
    """The version in which `state` is encoded: that of the last release, if it can hold the State."""
    if (
        _subjects_without_preemption_policy(state)
        or any(state.nodes.facts(name).features != () for name in state.node_records)
        or any(pod.spec.shape.features for pod in state.pods.values())
    ):
        return FORMAT
    return _PLAIN_FORMAT


def _subjects_without_preemption_policy(state: State) -> list[str]:
    groups = (*state.composites.values(), *state.groups.values())
    return [group.subject for group in groups if group.lacks_preemption_policy]


def encode_state(state: State) -> bytes:
    """Encode `state` as bytes. Equal States give equal bytes, whatever events led to them."""
    encoded = _to_encoded_state(state)
    # The specs move from the Pods' column into columns of their own, which are more compact.
    encoded.specs = SpecColumns.of(encoded.pods.specs.values)
    encoded.pods.specs.values = []
    encoded.read_objects = {
        kind: [objects[key] for key in sorted(objects)]
        for kind, objects in sorted(state.read_objects.items())
    }
    for column in (encoded.specs.unlabeled, encoded.groups.followers):
        if column is not None:
            column.values = shortened(column.values)
    encoded.nodes = shortened(encoded.nodes)
    encoded.vacancies = shortened(encoded.vacancies)
    encoded.lost_replicas = shortened(encoded.lost_replicas)
    if encoded.format == _PLAIN_FORMAT:  # 0.9.0 encodes the State again, and refuses it if the bytes differ
        return _encode(msgspec.structs.astuple(encoded)[:-1])
    return _encode(encoded)


def encodes_to(state: State, body: bytes, version: int) -> bool:
    """Return True if `state` gives the elements that `body` has, or if `version` is too old to tell."""
    if version < _FIRST_COMPARABLE_FORMAT:
        return True
    given, own = _elements_of(body), _elements_of(encode_state(state))
    return given[1:] == own[1 : len(given)]  # the first is the version


def copy_state(state: State) -> State:
    """Copy a State by encoding and decoding it, which rebuilds its indexes. Much slower than `State.fork`.

    The copy shares the Pod specs, which are immutable and can be most of a State. Volumes, devices and the
    objects that are only read are copied directly, too, which saves encoding and parsing them.
    """
    encoded = _to_encoded_state(state)
    specs = encoded.pods.specs.values
    encoded.pods.specs.values = []
    claims = ClaimIndex(state.volumes.copy(), state.devices.copy())
    copy = _decode_and_rebuild(_encode(encoded), pod_specs=specs, claims=claims)
    copy.read_objects = {kind: objects.copy() for kind, objects in state.read_objects.items()}
    return copy


def _to_encoded_state(state: State) -> _EncodedState:
    groups = (*state.composites.values(), *state.groups.values())
    # Pods, groups and nodes keep their order, which is that of their arrival. Where the order of a dict only
    # shows which events led to it, it is sorted, so that equal States give equal bytes.
    return _EncodedState(
        format=format_of(state),
        position=state.position,
        at=state.at,
        config=state.config,
        pods=PodColumns.of(list(state.pods.values())),
        groups=GroupColumns.of(list(state.groups.values())),
        composites=GroupColumns.of(list(state.composites.values())),
        nodes=[(record, state.nodes.facts(name)) for name, record in state.node_records.items()],
        priority_classes=state.priority_classes,
        kept={kind: list(state.other_objects[kind].values()) for kind in state.stored_kinds()},
        budgets=[state.budgets[key] for key in sorted(state.budgets)],
        namespaces=dict(sorted(state.nodes.pods_on_nodes.namespaces.items())),
        entities=[state.queue.entities[name] for name in sorted(state.queue.entities)],
        last_changes=state.queue.last_changes,
        absent=dict(sorted(state.absent.items())),
        observed=state.observed,
        listed=sorted(state.listed),
        vacancies=dict(sorted(state.gpu.vacancies.items())),
        holds=dict(sorted(state.gpu.holds.items())),
        turns=dict(sorted(state.gpu.turns.items())),
        setbacks=state.gpu.setbacks.sorted_copy(),
        jobs=dict(sorted(state.gpu.jobs.items())),
        ahead=dict(sorted(state.gpu.ahead.items())),
        failures=dict(sorted(state.gpu.failures.items())),
        lost_replicas=dict(sorted(state.gpu.lost_replicas.items())),
        workloads={group.subject: group.workload for group in groups if group.workload is not None},
        gated_preemptors=dict(sorted(state.gpu.gated_preemptors.items())),
        short_by_binding=dict(sorted(state.gpu.short_by_binding.items())),
        without_preemption_policy=_subjects_without_preemption_policy(state),
    )


def decode_state(body: bytes) -> State:
    """The State that `body` encodes. Raises CorruptLog if `body` is damaged or has another format."""
    return _decode_and_rebuild(body, pod_specs=None, claims=None)


def _decode_and_rebuild(
    body: bytes, *, pod_specs: list[SchedulingSpec] | None, claims: ClaimIndex | None
) -> State:
    """Build a State from `body`. A copy brings its `pod_specs` and `claims` along."""
    # 1. Decode the records.
    try:
        encoded = _decode(body)
        composites, groups = encoded.composites.read(), encoded.groups.read()
        specs = SpecCache()
        if encoded.specs is not None:
            pod_specs = encoded.specs.read(specs.intern_spec)
        if not pod_specs:  # up to version 9, they are in the Pods' column
            pod_specs = [specs.intern_spec(spec) for spec in encoded.pods.specs.values]
        encoded.pods.specs.values = pod_specs
        # To save memory, a Pod shares the strings that name its group and its node with these objects.
        names = (*encoded.groups.keys, *(record.key for record, _ in encoded.nodes))
        pods = encoded.pods.read({name: name for name in names})
    except (msgspec.DecodeError, ValueError) as error:
        raise CorruptLog(f"not a state: {error}") from error
    if encoded.format not in READABLE_FORMATS:
        raise CorruptLog(
            f"a state of format {encoded.format}, not {FORMAT}: if a later release has pruned or exported "
            "this log, upgrade ganger"
        )
    # 2. The configuration comes first, since it decides how nodes and Pods are counted.
    state = State()
    state.position, state.at = encoded.position, encoded.at
    state.configure(encoded.config)
    state.listed = set(encoded.listed)
    if encoded.observed is not None:
        state.set_observed_cluster(encoded.observed)
    state.specs = specs
    # 3. Add groups, nodes, and the records that need no index.
    state.nodes.pods_on_nodes.namespaces.update(encoded.namespaces)
    if (lacking := set(encoded.without_preemption_policy)) or encoded.workloads:
        for group in (*composites, *groups):
            group.workload = encoded.workloads.get(group.subject)
            group.lacks_preemption_policy = group.subject in lacking
    state.load_groups((*composites, *groups))
    state.deleting_groups = {group.key: None for group in groups if group.deletion is not None}
    for record, facts in encoded.nodes:
        state.node_records[record.key] = record
        state.nodes.put(facts)
    state.absent = encoded.absent
    _load_records_of_gpu_policy(state, encoded)
    state.read_objects = {
        kind: {read.key: read for read in objects} for kind, objects in encoded.read_objects.items()
    }
    state.other_objects = {
        kind: {kept.key: kept for kept in objects} for kind, objects in encoded.kept.items()
    }
    if claims is None:
        _load_volumes_and_devices(state)
    else:
        state.claims = claims
    # 4. Add the Pods. Each is counted in its group, on its node and for its claims, so those must be there.
    state.load_pods(pods, encoded.pods)
    derive_daemon_nominations(state)
    state.priority_classes = encoded.priority_classes
    state.budgets = {budget.key: budget for budget in encoded.budgets}
    # 5. The queue comes last, since what a refused entity waits for is derived from its Pods.
    # Old formats have fewer kinds of changes.
    state.queue.last_changes[: len(encoded.last_changes)] = encoded.last_changes
    for entity in encoded.entities:
        is_untried = entity.verdict is LastOutcome.UNTRIED
        state.queue.put(entity, None if is_untried else refused_request_of(state, entity))
    return state


def _load_records_of_gpu_policy(state: State, encoded: _EncodedState) -> None:
    state.gpu.vacancies = encoded.vacancies
    state.gpu.lost_replicas = encoded.lost_replicas
    state.gpu.gated_preemptors = encoded.gated_preemptors
    state.gpu.short_by_binding = encoded.short_by_binding
    state.gpu.holds = encoded.holds
    state.gpu.turns = encoded.turns
    state.gpu.setbacks = encoded.setbacks
    state.gpu.jobs = encoded.jobs
    state.gpu.ahead = encoded.ahead
    state.gpu.failures = encoded.failures


def _load_volumes_and_devices(state: State) -> None:
    """Parse volumes and devices from their manifests, which are all that an encoded State has of them."""
    for kind, objects in state.other_objects.items():
        if (facts := state.volume_or_device_store(kind)) is not None:
            for kept in objects.values():
                try:
                    facts.put(kind, kept.key, kept.current_manifest())
                except msgspec.DecodeError as error:
                    raise CorruptLog(f"not a state: {kind} {kept.key}: {error}") from error
