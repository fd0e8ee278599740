"""A scheduler's writer, decisions, binder and evictor, which a test turns step by step."""

from itertools import count

from ganger.domain.cycle import decide, next_decision_time
from ganger.domain.kube.times import SECOND
from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME
from ganger.domain.state.gpu.timeouts import next_timeout, timeout_events
from ganger.record.writer import RecordWriter
from ganger.schedule.actuator import TurnContext
from ganger.schedule.binder import Binder
from ganger.schedule.claims.readiness import ClaimsReady
from ganger.schedule.disruptions import awaits_eviction
from ganger.schedule.evictor import Evictor
from ganger.schedule.reconcile import BatchReconciler
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import earliest_time
from support.api_servers.unreliable_api_server import UnreliableApiServer, key_of
from support.running.record_writing import listed_pod

GROUPS = "scheduling.k8s.io/v1alpha3"
_MOST_AT_ONE_TIME = 1_000
"""A scheduler that takes more turns or decisions while no time passes is in an endless loop."""


class BindingWorld:
    """Each Pod needs one cpu. `nodes` says how many each node has. `evicts_others` is `--preempt-others`."""

    def __init__(self, log, nodes, *, evicts_others=False, server=None):
        self.log, self.nodes, self._evicts_others = log, nodes, evicts_others
        self.server = server or UnreliableApiServer()
        self.clock = self.server.clock
        self.readiness = {}
        """What the claims of a Pod say, by its key."""
        self.committed = []
        self._uids = count()
        for name, cpu in nodes.items():
            status = {"allocatable": {"cpu": str(cpu), "pods": "99"}}
            self.server.put(
                {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": status}
            )
        self.restart()

    @property
    def state(self):
        return self.cluster.state

    def restart(self):
        """A new process takes over. The requests of the old one are still on their way."""
        self.cluster = Cluster.open(self.log.store, self.log.stream, clock=self.clock)
        self._writer = RecordWriter(self.cluster, "uid", reconciler=BatchReconciler)
        self._versions, self._told = {}, None
        self._actuators = [Evictor(), Binder(lambda _, pod: self.readiness.get(pod.key, ClaimsReady()))]
        self.commit(
            self.state.observed.scheduler_change_events(("ganger",), evicts_others=self._evicts_others)
        )

    def add_pod(self, name, spec=None, **metadata):
        container = {"name": "c", "image": "i", "resources": {"requests": {"cpu": "1"}}}
        spec = {"schedulerName": "ganger", "containers": [container], **(spec or {})}
        self.server.put(listed_pod(f"ns/{name}", spec, uid=f"uid-{next(self._uids)}", **metadata))

    def add_gang(self, name, size, priority=0):
        for number in range(size):
            labels = {GANG_NAME: name, GANG_MINIMUM: str(size)}
            self.add_pod(f"{name}-{number}", {"priority": priority}, labels=labels)

    def add_native_gang(self, name, size, priority=0, parent=None):
        spec = {"schedulingPolicy": {"gang": {"minCount": size}}, "priority": priority}
        self._add_group("PodGroup", name, spec | ({"parentCompositePodGroupName": parent} if parent else {}))
        for number in range(size):
            self.add_pod(
                f"{name}-{number}", {"priority": priority, "schedulingGroup": {"podGroupName": name}}
            )

    def add_tree(self, name, size, priority=0):
        """`size` groups of one Pod each, which are all needed."""
        spec = {"schedulingPolicy": {"gang": {"minGroupCount": size}}, "priority": priority}
        self._add_group("CompositePodGroup", name, spec)
        for number in range(size):
            self.add_native_gang(f"{name}-{number}", 1, priority, parent=name)

    def watch(self, most=None):
        """Record the next changes, or all."""
        waiting = self.server.watch
        changes = [waiting.popleft() for _ in range(min(most or len(waiting), len(waiting)))]
        for _, body in changes:
            self._versions[body["kind"], key_of(body)] = body["metadata"]["resourceVersion"]
        if changes:
            self.committed += self._writer.write([seen for seen, _ in changes], {})

    def decide(self):
        if stuck := timeout_events(self.state, self.clock.now()):
            self.commit(stuck)
        for _ in range(_MOST_AT_ONE_TIME):
            if (decision := decide(self.state, self.clock.now())) is None:
                return
            self.committed += self.cluster.commit(decision)
        raise AssertionError("the scheduler does not stop deciding")

    def carry(self):
        """Give each actuator a turn."""
        told, self._told = self._told or [None] * len(self._actuators), []
        for actuator, since in zip(self._actuators, told, strict=True):
            self._told.append(len(self.committed))
            turn_context = TurnContext(
                cluster=self.cluster,
                now=self.clock.now(),
                events=[] if since is None else self.committed[since:],
                is_first=since is None,
                version_of=lambda kind, key: self._versions.get((kind, key), ""),
                requests=self.server,
            )
            if facts := actuator.reconcile_once(turn_context):
                self.commit(facts)

    def commit(self, facts):
        self.committed += self._writer.write((), {}, facts)

    def turn(self):
        self.watch()
        self.decide()
        self.carry()

    def wait(self, seconds):
        self.clock.advance_to(self.clock.now() + int(seconds * SECOND))

    def run(self, turns=8, seconds=0):
        """Nothing is lost or delayed for so many turns, each of which takes `seconds`."""
        for _ in range(turns):
            self.server.serve_all()
            self.wait(seconds)
            self.turn()

    def settle(self):
        """Serve all requests and take turns, until the scheduler waits for a change or for time to pass."""
        decided_at = None
        for _ in range(_MOST_AT_ONE_TIME):
            self.server.serve_all()
            self.watch()
            if decided_at != len(self.committed):
                self.decide()
                decided_at = len(self.committed)
            self.carry()
            if not self.server.requests and decided_at == len(self.committed):
                return
        raise AssertionError("the scheduler does not stop sending requests")

    def next_due(self):
        """When the scheduler next decides without a change in the cluster; None: never."""
        return earliest_time(next_decision_time(self.state, self.clock.now()), next_timeout(self.state))

    def has_open_work(self):
        """Whether a binding or an eviction is not finished, so that an actuator may repeat a request."""
        state = self.state
        return bool(state.assumed) or any(awaits_eviction(state.pods[key]) for key in state.evicted)

    def end_deleted_pods(self):
        for key, pod in self.server.pods().items():
            if "deletionTimestamp" in pod["metadata"]:
                self.server.remove("Pod", key)

    def facts(self, kind):
        return [event.payload for event in self.committed if type(event.payload) is kind]

    def _add_group(self, kind, name, spec):
        metadata = {"name": name, "namespace": "ns", "uid": f"uid-{next(self._uids)}"}
        self.server.put({"apiVersion": GROUPS, "kind": kind, "metadata": metadata, "spec": spec})
