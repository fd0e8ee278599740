"""A refused tree in the namespace `team`, whose groups belong to different Jobs."""

from support.questions.creating import CREATED, job, spec_of, thing

ROOT = "CompositePodGroup/team/rl"
REFUSED = {
    "type": "PodScheduled",
    "status": "False",
    "reason": "Unschedulable",
    "lastTransitionTime": CREATED,
}


def node(name, cpus):
    made = thing("Node", name, namespace="", status={"allocatable": {"cpu": str(cpus), "pods": "20"}})
    made["metadata"]["labels"] = {"pool": name}
    return made


def owned(made, owner):
    reference = {key: owner[key] for key in ("apiVersion", "kind")}
    reference.update(name=owner["metadata"]["name"], uid=owner["metadata"]["uid"], controller=True)
    made["metadata"]["ownerReferences"] = [reference]
    return made


def root(minimum=None):
    spec = {
        "schedulingPolicy": {"gang": {"minGroupCount": minimum}} if minimum else {"basic": {}},
        "workloadRef": {"workloadName": "rl", "templateName": "rl"},
    }
    return thing("CompositePodGroup", "rl", api="scheduling.k8s.io/v1alpha3", spec=spec)


def child(name, count, cpus, pool="a", *, suspend=False, owns_group=False):
    spec = spec_of({"cpu": str(cpus)}, nodeSelector={"pool": pool}, schedulingGroup={"podGroupName": name})
    owner = job(spec, count, name=name, completionMode="Indexed", suspend=suspend)
    policy = {
        "schedulingPolicy": {"gang": {"minCount": count}},
        "parentCompositePodGroupName": "rl",
        "workloadRef": {"workloadName": "rl", "templateName": name},
    }
    group = thing("PodGroup", name, api="scheduling.k8s.io/v1beta1", spec=policy)
    group["metadata"]["uid"] += "-group"
    status = {"phase": "Pending", "conditions": [{**REFUSED, "message": "pod group is unschedulable"}]}
    pods = [owned(thing("Pod", f"{name}-{index}", spec=spec, status=status), owner) for index in range(count)]
    return [owner, owned(group, owner) if owns_group else group, *([] if suspend else pods)]
