"""A cluster in which the job `train` could start, and a day of changes to it.

The cluster is a table of settings, and a step sets one of them. So any step can be left out, and arithmetic
says whether the job can start. Each Pod of the job needs a whole node.
"""

from collections import Counter
from random import Random
from typing import NamedTuple

from ganger.domain.kube.kinds import POD_GROUP
from ganger.testing.manifests import GPU
from support.objects.job_objects import condition, new_job, owned
from support.questions.creating import spec_of, thing

GOOD_NODE = {"exists": True, "pool": "train", "taint": None, "cordon": False, "ready": True, "gpus": 8}
BAD_NODE = {
    "exists": [False],
    "pool": ["serving", "test", None],
    "taint": ["NoSchedule"],
    "cordon": [True],
    "ready": [False],
    "gpus": [7, 4, 0],
    "service": [1, 2],
}


class Step(NamedTuple):
    target: str
    field: str
    value: object
    is_planted: bool = False

    @property
    def setting(self):
        return self.target, self.field


class Day(NamedTuple):
    """`kind` is Job, whose Pods do not exist yet, or PodGroup, with `pods` waiting Pods."""

    kind: str
    pods: int
    morning: dict
    steps: list[Step]

    def settings_after(self, steps):
        return self.morning | {step.setting: step.value for step in steps}

    def can_start_after(self, steps):
        settings = self.settings_after(steps)
        needed = settings["job", "minimum"]
        usable = sum(_is_usable(settings, node) for node in _nodes_of(settings))
        is_allowed = (
            settings["quota", "gpus"] >= 8 * needed and settings["limit", "cpu"] >= settings["job", "cpu"]
        )
        has_pods = self.kind == "PodGroup" or is_allowed
        return has_pods and min(usable, self.pods) >= needed

    def watched(self):
        """Yield each change that a watch reports, with the index of its step; None for the morning."""
        known = {}
        for done in range(len(self.steps) + 1):
            index = done - 1 if done else None
            settings = self.settings_after(self.steps[:done])
            objects = {(each["kind"], each["metadata"]["name"]): each for each in self._objects(settings)}
            for key in sorted(known.keys() - objects.keys()):
                yield index, {"type": "DELETED", "object": known[key]}
            for key, each in objects.items():
                now = {"creationTimestamp": f"2026-01-01T{done // 3:02}:{done % 3 * 20:02}:00Z"}
                first = known[key]["metadata"] if key in known else now
                each["metadata"]["creationTimestamp"] = first["creationTimestamp"]
                if each != known.get(key):
                    yield index, {"type": "MODIFIED" if key in known else "ADDED", "object": each}
            known = objects

    def _objects(self, settings):
        for node in _nodes_of(settings):
            if settings[node, "exists"]:
                yield _node(settings, node)
                yield from _service(node, settings[node, "service"])
        amounts = {GPU: "8", "cpu": str(settings["job", "cpu"])}
        spec = spec_of(amounts, amounts, nodeSelector={"pool": "train"})
        if self.kind == "PodGroup":
            policy = {"schedulingPolicy": {"gang": {"minCount": settings["job", "minimum"]}}}
            yield thing("PodGroup", "train", api=POD_GROUP.api_version, spec=policy)
            spec["schedulingGroup"] = {"podGroupName": "train"}
            for index in range(self.pods if settings["job", "submitted"] else 0):
                yield thing("Pod", f"train-{index}", spec=spec, status={"phase": "Pending"})
            return
        hard = {f"requests.{GPU}": str(settings["quota", "gpus"])}
        yield thing(
            "ResourceQuota",
            "gpus",
            spec={"hard": hard},
            status={"hard": hard, "used": dict.fromkeys(hard, "0")},
        )
        limit = {"type": "Container", "max": {"cpu": str(settings["limit", "cpu"])}}
        yield thing("LimitRange", "limits", spec={"limits": [limit]})
        if settings["job", "submitted"] or settings["job", "ran"]:
            size = {"parallelism": self.pods, "completions": self.pods, "completionMode": "Indexed"}
            job = new_job("Job", template={"spec": spec}, **size)
            if settings["job", "ran"]:
                job["metadata"]["uid"] = "uid-last-run"
                job["status"] = condition("Complete")
            yield job


def random_day(seed):
    random = Random(seed)
    kind = random.choice(["Job", "PodGroup"])
    needed = random.randint(2, 4)
    pool = [f"n{index}" for index in range(needed + random.choice([0, 0, 1]))]
    morning = {("quota", "gpus"): 8 * needed + 8, ("limit", "cpu"): 200, ("job", "minimum"): needed}
    morning |= {("job", "cpu"): 4, ("job", "ran"): True, ("job", "submitted"): False}
    for node in (*pool, "other", "spare", "new"):
        morning |= {
            (node, field): value for field, value in (GOOD_NODE | {"service": 0, "note": "a"}).items()
        }
    morning |= {("other", "pool"): "serving", ("spare", "pool"): "test", ("new", "exists"): False}

    harms = {(node, field): values for node in pool for field, values in BAD_NODE.items()}
    if kind == "Job":
        harms |= {("quota", "gpus"): [8 * needed - 1, 8], ("limit", "cpu"): [2, 3]}
    else:
        harms["job", "minimum"] = [needed + 1, needed + 2]
    is_job_changed = kind == "Job" and random.random() < 0.25
    planted = _harmful_steps(random, harms, random.randint(1, 3) - is_job_changed)

    touched = {step.setting for step in planted}
    threads = [planted]
    threads += ([Step(random.choice(pool), "note", f"note-{index}")] for index in range(6))
    threads += ([Step("other", field, BAD_NODE[field][0])] for field in ("cordon", "gpus", "service"))
    helpful = [
        Step("quota", "gpus", 800),
        Step("limit", "cpu", 400),
        Step(pool[0], "taint", "PreferNoSchedule"),
    ]
    if all(step.field != "exists" for step in planted):  # else the new node would replace the deleted node
        helpful.append(Step("new", "exists", True))
    for step in helpful:
        if step.setting not in touched and random.random() < 0.4:
            touched.add(step.setting)
            threads.append([step])
    for setting in random.sample([each for each in harms if each not in touched and each[1] != "exists"], 4):
        threads.append([Step(*setting, harms[setting][0]), Step(*setting, morning[setting])])

    mixed = list(_interleave(random, threads))
    if random.random() < 0.3:
        mixed.insert(random.randrange(len(mixed)), Step("spare", "pool", "train"))
    if kind == "PodGroup" and needed > 2 and random.random() < 0.2:
        mixed.append(Step("job", "minimum", needed - 1))
    steps = [Step("job", "ran", False), *_possible_steps(morning, mixed)]
    if is_job_changed:
        steps.append(Step("job", "cpu", 128, is_planted=True))
    steps.append(Step("job", "submitted", True))
    return Day(kind, needed if kind == "Job" else needed + 2, morning, steps)


def _harmful_steps(random, harms, number):
    """Return steps of which many change the same node, or the same field, as the step before."""
    steps = []
    for _ in range(number):
        settings = list(harms)
        if steps:
            same_target = [each for each in harms if each[0] == steps[-1].target]
            settings = random.choice([settings, settings, same_target, [steps[-1].setting]])
        weights = [1 if target.startswith("n") else 5 for target, _ in settings]
        (setting,) = random.choices(settings, weights)
        steps.append(Step(*setting, random.choice(harms[setting]), is_planted=True))
    return steps


def _interleave(random, threads):
    turns = [index for index, thread in enumerate(threads) for _ in thread]
    random.shuffle(turns)
    taken = Counter()
    for index in turns:
        yield threads[index][taken[index]]
        taken[index] += 1


def _possible_steps(morning, steps):
    """Leave out the steps that change nothing, change a deleted node, or delete a node with Pods."""
    settings = dict(morning)
    for step in steps:
        if step.field == "exists":
            is_possible = not settings[step.target, "service"]
        else:
            is_possible = settings.get((step.target, "exists"), True)
        if is_possible and settings[step.setting] != step.value:
            settings[step.setting] = step.value
            yield step


def _nodes_of(settings):
    return [target for target, field in settings if field == "exists"]


def _is_usable(settings, node):
    is_open = (
        settings[node, "ready"] and not settings[node, "cordon"] and settings[node, "taint"] != "NoSchedule"
    )
    has_room = settings[node, "gpus"] - settings[node, "service"] >= 8 and settings["job", "cpu"] <= 96
    return settings[node, "exists"] and settings[node, "pool"] == "train" and is_open and has_room


def _node(settings, name):
    effects = {"repair": settings[name, "taint"]}
    if settings[name, "cordon"]:
        effects["node.kubernetes.io/unschedulable"] = "NoSchedule"
    if not settings[name, "ready"]:
        effects["node.kubernetes.io/not-ready"] = "NoSchedule"
    spec = {"taints": [{"key": key, "effect": effect} for key, effect in effects.items() if effect]}
    if settings[name, "cordon"]:
        spec["unschedulable"] = True
    amounts = {"cpu": "96", "memory": "512Gi", "pods": "110", GPU: str(settings[name, "gpus"])}
    ready = {"type": "Ready", "status": str(settings[name, "ready"])}
    status = {"allocatable": amounts, "capacity": amounts, "conditions": [ready]}
    node = thing("Node", name, namespace="", spec=spec, status=status)
    labels = {"kubernetes.io/hostname": name, "pool": settings[name, "pool"], "note": settings[name, "note"]}
    node["metadata"]["labels"] = {key: value for key, value in labels.items() if value}
    return node


def _service(node, replicas):
    if not replicas:
        return
    spec = spec_of({GPU: "1"}, {GPU: "1"}, restartPolicy="Always")
    service = new_job("StatefulSet", f"web-{node}", replicas=replicas, template={"spec": spec})
    service["metadata"]["namespace"] = "web"
    yield service
    for index in range(replicas):
        fields = {"spec": spec | {"nodeName": node}, "status": {"phase": "Running"}}
        yield owned(thing("Pod", f"web-{node}-{index}", namespace="web", **fields), service)
