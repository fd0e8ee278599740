"""An API server in the test's own thread, which does with each request what the test says, and when.

Its answers to bindings, status patches and deletions are those of Kubernetes 1.34.
"""

import copy
from collections import Counter, deque
from concurrent.futures import Future
from typing import NamedTuple

from ganger.domain.kube.times import SECOND, rfc3339
from ganger.interpreting.admission.pods import DEFAULT_GRACE_SECONDS
from ganger.schedule.api_requests import ServerAnswer, no_response_placeholder
from ganger.worker.clocks import VirtualClock
from support.objects.build import VIRTUAL_START_US
from support.running.record_writing import seen


def refusal(code, message):
    return ServerAnswer(code, {"kind": "Status", "code": code, "message": message})


class BindingRequest(NamedTuple):
    pod: str
    node: str
    is_dry: bool
    is_accepted: bool


class UnreliableApiServer:
    def __init__(self):
        self.clock = VirtualClock(VIRTUAL_START_US)
        self.objects = {}
        """By kind and key."""
        self.watch = deque()
        """The changes that no scheduler has got yet, each with its object."""
        self.requests = []
        """Those that wait for `carry_out` or `fail`, each with its future."""
        self.answers = []
        """Those that wait for `deliver`."""
        self.denied = set()
        """The keys of the Pods whose binding a policy refuses."""
        self.denied_namespaces = set()
        self.denied_nodes = set()
        """The nodes to which a policy refuses bindings and their dry runs."""
        self.nodes_denied_late = set()
        """The nodes for which a dry run passes, but the binding is refused."""
        self.binding_requests = []
        """The bindings and dry runs that were carried out, in order."""
        self.bindings = Counter()
        """By uid."""
        self.deleted = []
        """The Pods that a request has deleted, as they were then."""
        self.version = 0
        """The newest resourceVersion."""

    def pods(self):
        return {key: body for (kind, key), body in self.objects.items() if kind == "Pod"}

    def nodes_of_pods(self):
        return {key: pod["spec"]["nodeName"] for key, pod in self.pods().items() if "nodeName" in pod["spec"]}

    def put(self, body):
        """Create or replace an object. What changes nothing keeps its resourceVersion."""
        name = body["kind"], key_of(body)
        if self.objects.get(name) != body:
            change = "MODIFIED" if name in self.objects else "ADDED"
            self.objects[name] = self._publish_change(body, change)

    def remove(self, kind, key):
        self._publish_change(self.objects.pop((kind, key)), "DELETED")

    def delete_pod(self, key):
        """A Pod that is pending or has ended is removed at once. Any other Pod gets its grace period."""
        pod = self.objects["Pod", key]
        if "nodeName" not in pod["spec"] or pod.get("status", {}).get("phase") in ("Succeeded", "Failed"):
            self.remove("Pod", key)
        elif "deletionTimestamp" not in pod["metadata"]:
            grace = pod["spec"].get("terminationGracePeriodSeconds", DEFAULT_GRACE_SECONDS)
            end = rfc3339(self.clock.now() + grace * SECOND)
            self.edit("Pod", key, "metadata", deletionTimestamp=end, deletionGracePeriodSeconds=grace)

    def edit(self, kind, key, part, **fields):
        body = self.objects[kind, key]
        self.put({**body, part: {**body.get(part, {}), **fields}})

    def send(self, request):
        future = Future()
        self.requests.append((request, future))
        return future

    def depart(self):
        """The requests leave their sender, which cannot take them back any more."""
        for _, future in self.requests:
            if not (future.done() or future.running()):
                future.set_running_or_notify_cancel()

    def carry_out(self, index=0):
        request, future = self.requests.pop(index)
        if not future.cancelled():
            self.answers.append((future, self._answer(request)))

    def fail(self, index, answer, *, arrives_later=False):
        """Give the sender `answer` instead of the server's."""
        _, future = self.requests[index] if arrives_later else self.requests.pop(index)
        if not future.done():
            future.set_result(answer)

    def deliver(self, index=0, *, is_lost=False):
        future, answer = self.answers.pop(index)
        if not future.done():
            future.set_result(no_response_placeholder("lost") if is_lost else answer)

    def serve_all(self):
        while self.requests:
            self.carry_out()
        while self.answers:
            self.deliver()

    def _publish_change(self, body, change):
        self.version += 1
        body = copy.deepcopy(body)
        body["metadata"]["resourceVersion"] = str(self.version)
        self.watch.append((seen(body, change), body))
        return body

    def _answer(self, request):
        path, _, query = request.path.partition("?")
        namespace, _, name, *below = path.removeprefix("/api/v1/namespaces/").split("/")
        key = f"{namespace}/{name}"
        if below == ["binding"] and key in self.denied:
            return refusal(422, "denied by a policy")
        if (pod := self.objects.get(("Pod", key))) is None:
            return refusal(404, f'pods "{name}" not found')
        body = request.body or {}
        for field, wanted in (body.get("preconditions") or body.get("metadata") or {}).items():
            if field in ("uid", "resourceVersion") and wanted and wanted != pod["metadata"][field]:
                code = 422 if (request.method, field) == ("PATCH", "uid") else 409
                return refusal(code, f"Precondition failed: {field}")
        match request.method, below:
            case "POST", ["binding"]:
                is_dry = query == "dryRun=All"
                answer = self._bind(key, pod, body, is_dry=is_dry)
                self.binding_requests.append(BindingRequest(key, body["target"]["name"], is_dry, answer.ok))
                return answer
            case "PATCH", ["status"]:
                self.put(with_conditions(pod, body["status"]["conditions"]))
            case "DELETE", []:
                self.deleted.append(pod)
                self.delete_pod(key)
            case other:
                assert other == ("GET", [])
        return ServerAnswer(200, self.objects.get(("Pod", key), pod))

    def _bind(self, key, pod, binding, *, is_dry):
        target = binding["target"]["name"]
        if key.partition("/")[0] in self.denied_namespaces:
            return refusal(422, "the namespace is frozen")
        if target in self.denied_nodes or (target in self.nodes_denied_late and not is_dry):
            return refusal(422, "denied by a policy")
        if "deletionTimestamp" in pod["metadata"]:
            return refusal(409, f"pod {key} is being deleted, cannot be assigned to a host")
        if node := pod["spec"].get("nodeName"):
            return refusal(409, f'pod {key} is already assigned to node "{node}"')
        if not is_dry:
            pod = copy.deepcopy(pod)
            pod["spec"]["nodeName"] = target
            pod["metadata"].setdefault("annotations", {}).update(binding["metadata"]["annotations"])
            self.bindings[pod["metadata"]["uid"]] += 1
            since = rfc3339(self.clock.now())
            self.put(
                with_conditions(
                    pod, [{"type": "PodScheduled", "status": "True", "lastTransitionTime": since}]
                )
            )
        return ServerAnswer(201, {"kind": "Status", "status": "Success"})


def key_of(body):
    return "/".join(filter(None, (body["metadata"].get("namespace"), body["metadata"]["name"])))


def conditions_of(pod):
    return {each["type"]: each for each in pod.get("status", {}).get("conditions", ())}


def with_conditions(pod, conditions):
    merged = conditions_of(pod) | {each["type"]: each for each in conditions}
    return {**pod, "status": {**pod.get("status", {}), "conditions": list(merged.values())}}
