"""Plays the recording of a situation to the code of `ganger schedule`, in virtual time, without a server."""

from ganger.domain.default_configuration import default_policy_config
from ganger.domain.kube.times import parse_rfc3339
from ganger.schedule.api_requests import ServerAnswer
from ganger.schedule.scheduler import create_actuators
from ganger.schedule.scheduler_metrics import SchedulerMetrics
from ganger.schedule.status_reporter import StatusReporter
from support.api_servers.unreliable_api_server import UnreliableApiServer, key_of, refusal, with_conditions
from support.native_gangs.outcomes import outcome_of
from support.native_gangs.situations import SCHEDULER
from support.running.binding_world import BindingWorld

SECONDS_OF_A_STEP = 12
"""Longer than the backoffs of a situation, and shorter than the grace period of its victims."""


class _Server(UnreliableApiServer):
    """It also takes Events, nominated nodes and the conditions of groups."""

    def _answer(self, request):
        if request.path.startswith("/apis/events.k8s.io/"):
            return ServerAnswer(201, {})
        if request.method not in ("GET", "PATCH"):
            return super()._answer(request)
        found = next((each for each in self.objects.values() if _is_at(each, request.path)), None)
        if found is None:
            return refusal(404, "not found")
        if request.method == "PATCH":
            if not request.body["metadata"].items() <= found["metadata"].items():
                return refusal(409, "the object has been modified")
            patch = dict(request.body["status"])
            status = with_conditions(found, patch.pop("conditions", ()))["status"] | patch
            self.put(found | {"status": {name: value for name, value in status.items() if value is not None}})
        return ServerAnswer(200, self.objects[found["kind"], key_of(found)])

    def _bind(self, key, pod, binding, *, is_dry):
        """A binding ends the nomination."""
        answer = super()._bind(key, pod, binding, is_dry=is_dry)
        if answer.ok and not is_dry:
            bound = self.objects["Pod", key]
            status = {name: value for name, value in bound["status"].items() if name != "nominatedNodeName"}
            self.put(bound | {"status": status})
        return answer


def _is_at(manifest, path):
    collection = f"/{manifest['apiVersion']}/namespaces/default/{manifest['kind'].lower()}s"
    return path.removesuffix("/status").endswith(f"{collection}/{manifest['metadata']['name']}")


class RecordedPlay(BindingWorld):
    def __init__(self, log, policy):
        super().__init__(log, {}, server=_Server())
        self.commit([default_policy_config(policy).for_scheduler(SCHEDULER)])
        self._removed = []

    def restart(self):
        super().restart()
        self._actuators = create_actuators(StatusReporter(SchedulerMetrics(self.cluster), None))

    def take(self, step, recorded):
        """Make the changes that the real API server had in this step, and return the outcome."""
        for each in recorded.given:
            self._give(each)
        for kind, name in recorded.gone:
            self.server.remove(kind, f"default/{name}")
        if step.kills:
            self.restart()
        for _ in range(SECONDS_OF_A_STEP):
            self.settle()
            self._act_as_kubelets(step)
            self.wait(1)
        return outcome_of(self.server.objects.values(), self._removed)

    def _give(self, given):
        """Keep what ganger and the kubelets have written to the object."""
        created = parse_rfc3339(given["metadata"]["creationTimestamp"])
        self.clock.advance_to(max(created, self.clock.now()))
        new = {"status": {"phase": "Pending"}} if given["kind"] == "Pod" else {}
        old = self.server.objects.get((given["kind"], key_of(given)), new)
        parts = old.keys() & {"metadata", "spec", "status"}
        self.server.put(given | {part: old[part] | given.get(part, {}) for part in parts})

    def _act_as_kubelets(self, step):
        for key, pod in self.server.pods().items():
            if "deletionTimestamp" in pod["metadata"]:
                if not step.victims_linger:
                    self._removed.append(pod)
                    self.server.remove("Pod", key)
            elif "nodeName" in pod["spec"] and pod["status"]["phase"] == "Pending":
                self.server.edit("Pod", key, "status", phase="Running")
