"""An API server in the test's own thread, which does with each request what the test says, and when.

Its answers to bindings, status patches and deletions are those of Kubernetes 1.34.
"""

import copy
from collections import Counter, deque
from concurrent.futures import Future

from ganger.live.scheduling.requests import ServerAnswer, no_answer
from support.running.record_writing import seen


def refusal(code, message):
    return ServerAnswer(code, {"kind": "Status", "code": code, "message": message})


class UnreliableApiServer:
    def __init__(self):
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
        self.bindings = Counter()
        """By uid."""
        self.deleted = []
        """The Pods that a request has deleted, as they were then."""
        self._version = 0

    def pods(self):
        return {key: body for (kind, key), body in self.objects.items() if kind == "Pod"}

    def nodes_of_pods(self):
        return {key: pod["spec"]["nodeName"] for key, pod in self.pods().items() if "nodeName" in pod["spec"]}

    def put(self, body):
        """Create or replace an object. What changes nothing keeps its resourceVersion."""
        name = body["kind"], key_of(body)
        if self.objects.get(name) != body:
            change = "MODIFIED" if name in self.objects else "ADDED"
            self.objects[name] = self._tell(body, change)

    def remove(self, kind, key):
        self._tell(self.objects.pop((kind, key)), "DELETED")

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
            future.set_result(no_answer("lost") if is_lost else answer)

    def serve_all(self):
        while self.requests:
            self.carry_out()
        while self.answers:
            self.deliver()

    def _tell(self, body, change):
        self._version += 1
        body = copy.deepcopy(body)
        body["metadata"]["resourceVersion"] = str(self._version)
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
                return self._bind(key, pod, body, is_dry=query == "dryRun=All")
            case "PATCH", ["status"]:
                self.put(with_conditions(pod, body["status"]["conditions"]))
            case "DELETE", []:
                self.deleted.append(pod)
                if "nodeName" not in pod["spec"]:
                    self.remove("Pod", key)
                    return ServerAnswer(200, pod)
                self.edit("Pod", key, "metadata", deletionTimestamp="2030-01-01T00:00:00Z")
            case other:
                assert other == ("GET", [])
        return ServerAnswer(200, self.objects["Pod", key])

    def _bind(self, key, pod, binding, *, is_dry):
        if "deletionTimestamp" in pod["metadata"]:
            return refusal(409, f"pod {key} is being deleted, cannot be assigned to a host")
        if node := pod["spec"].get("nodeName"):
            return refusal(409, f'pod {key} is already assigned to node "{node}"')
        if not is_dry:
            pod = copy.deepcopy(pod)
            pod["spec"]["nodeName"] = binding["target"]["name"]
            pod["metadata"].setdefault("annotations", {}).update(binding["metadata"]["annotations"])
            self.bindings[pod["metadata"]["uid"]] += 1
            self.put(with_conditions(pod, [{"type": "PodScheduled", "status": "True"}]))
        return ServerAnswer(201, {"kind": "Status", "status": "Success"})


def key_of(body):
    return "/".join(filter(None, (body["metadata"].get("namespace"), body["metadata"]["name"])))


def conditions_of(pod):
    return {each["type"]: each for each in pod.get("status", {}).get("conditions", ())}


def with_conditions(pod, conditions):
    merged = conditions_of(pod) | {each["type"]: each for each in conditions}
    return {**pod, "status": {**pod.get("status", {}), "conditions": list(merged.values())}}
