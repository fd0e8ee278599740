"""Manifests that an API server takes or refuses, as new objects and as edits."""

from copy import deepcopy

GPU = "nvidia.com/gpu"
POD, MAIN = "spec.template.spec", "spec.template.spec.containers.0"
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
MOUNT = {f"{MAIN}.volumeMounts": [{"name": "data", "mountPath": "/data"}]}
FAIL = {"rules": [{"action": "FailJob", "onExitCodes": {"operator": "In", "values": [3]}}]}
INDEXED = {"spec.completionMode": "Indexed", "spec.completions": 2, "spec.parallelism": 2}


def manifest(kind, changes=(), name="train"):
    """A valid object with `changes`, which are values by their paths. None removes a field."""
    limits = {GPU: 1, "cpu": 0.5, "memory": "1024Mi"}
    container = {"name": "main", "image": "i", "resources": {"limits": limits}}
    template = {"metadata": {"labels": {"app": "a"}}, "spec": {"containers": [container]}}
    api, spec = "apps/v1", {"selector": {"matchLabels": {"app": "a"}}, "template": template}
    if kind.endswith("Job"):
        template["spec"]["restartPolicy"] = "Never"
        api, spec = "batch/v1", {"template": template}
    if kind == "CronJob":
        spec = {"schedule": "0 * * * *", "jobTemplate": {"spec": spec}}
    if kind == "Pod":
        api, spec = "v1", template["spec"]
    made = {"apiVersion": api, "kind": kind, "metadata": {"name": name, "namespace": "default"}, "spec": spec}
    for path, value in dict(changes).items():
        *steps, last = path.split(".")
        holder = made
        for step in steps:
            holder = holder[int(step)] if step.isdecimal() else holder.setdefault(step, {})
        holder[last] = deepcopy(value)
        if value is None:
            del holder[last]
    return made


def volume(**source):
    return {f"{POD}.volumes": [{"name": "data", **source}], **MOUNT}


def in_units(divisor):
    return {"resourceFieldRef": {"containerName": "main", "resource": "limits.memory", "divisor": divisor}}


RICH = {
    **volume(ephemeral={"volumeClaimTemplate": {"spec": CLAIM}}),
    f"{MAIN}.ports": [{"containerPort": 80}],
    f"{MAIN}.env": [{"name": "A", "value": "${B}"}],
    f"{MAIN}.args": ["{{ x }}", "<y>"],
    f"{MAIN}.securityContext": {"capabilities": {"add": ["IPC_LOCK"]}, "runAsUser": 0},
    f"{MAIN}.readinessProbe": {"exec": {"command": ["true"]}, "periodSeconds": 3},
    f"{POD}.hostNetwork": True,
    f"{POD}.serviceAccountName": "runner",
    f"{POD}.nodeSelector": {"pool": "a"},
    f"{POD}.tolerations": [{"key": GPU, "operator": "Exists"}],
}
CLAIMS = {"spec.volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": CLAIM}], **MOUNT}

NEW = [
    *(
        (kind, {}, None)
        for kind in ("Job", "CronJob", "Deployment", "ReplicaSet", "StatefulSet", "DaemonSet")
    ),
    ("Job", RICH, None),
    ("Deployment", RICH, None),
    ("StatefulSet", CLAIMS, None),
    ("Job", volume(csi={"driver": "bucket.example.com"}), None),
    ("Job", {**INDEXED, "spec.backoffLimitPerIndex": 1, "spec.podFailurePolicy": FAIL}, None),
    ("Job", {"spec.completionMode": "Indexed"}, None),
    ("Job", {"spec.manualSelector": True, "spec.selector.matchLabels.app": "a"}, None),
    ("Job", {"spec.template.metadata.name": "Any Name"}, None),
    ("CronJob", {"spec.schedule": "@every 1h"}, None),
    ("Job", {f"{MAIN}.limits": {GPU: 1}}, "containers[0].limits"),
    ("Job", {"spec.paralelism": 2}, "spec.paralelism"),
    ("Job", {"spec.template.nodeSelector": {"a": "b"}}, "template.nodeSelector"),
    ("Job", {f"{MAIN}.securityContext.fsGroup": 1}, "securityContext.fsGroup"),
    ("Job", {f"{MAIN}.livenessProbe": {"exec": {"command": ["a"]}, "resources": {}}}, "Probe.resources"),
    ("Job", volume(emptyDir={"sizelimit": "1Gi"}), "emptyDir.sizelimit"),
    ("Pod", {"spec.nodeSelectors": {"a": "b"}}, "spec.nodeSelectors"),
    ("CronJob", {"spec.jobTemplate.parallelism": 2}, "jobTemplate.parallelism"),
    ("DaemonSet", {"spec.replicas": 2}, "spec.replicas"),
    ("Job", {f"{POD}.restartPolicy": None}, "restartPolicy"),
    ("Job", {f"{POD}.restartPolicy": "never"}, "restartPolicy"),
    ("Job", {f"{POD}.restartPolicy": "OnFailure", "spec.podFailurePolicy": FAIL}, "restartPolicy"),
    ("CronJob", {"spec.jobTemplate.spec.template.spec.restartPolicy": None}, "restartPolicy"),
    ("Deployment", {f"{POD}.restartPolicy": "Never"}, "restartPolicy"),
    ("StatefulSet", {f"{POD}.restartPolicy": "Never"}, "restartPolicy"),
    ("Job", {f"{MAIN}.image": None}, "image"),
    ("Job", {f"{MAIN}.resources": {"requests": {GPU: 1}}}, "limits"),
    ("Job", {f"{MAIN}.resources.limits.memory": "1GB"}, "limits.memory"),
    ("Job", {f"{MAIN}.env": [{"name": "A", "value": 1}]}, "env[0].value"),
    ("Job", {f"{MAIN}.imagePullPolicy": "always"}, "imagePullPolicy"),
    ("Job", MOUNT, "volumeMounts[0].name"),
    ("Job", volume(csi={}), "csi.driver"),
    ("Job", {"spec.parallelism": "2"}, "spec.parallelism"),
    ("Job", {"spec.backoffLimit": -1}, "spec.backoffLimit"),
    ("Job", {**INDEXED, "spec.completions": None}, "spec.completions"),
    ("Job", {"spec.backoffLimitPerIndex": 1}, "spec.backoffLimitPerIndex"),
    ("Job", {"spec.selector.matchLabels.app": "a"}, "spec.selector"),
    ("Job", {"metadata.name": "My_Job"}, "metadata.name"),
    ("Job", {"metadata.name": "a" * 64}, "metadata.name"),
    ("Job", {"apiVersion": "batch/v1beta1"}, "apiVersion"),
    ("CronJob", {"spec.schedule": "* * *"}, "spec.schedule"),
    ("CronJob", {"spec.schedule": "0 24 * * *"}, "spec.schedule"),
    ("CronJob", {"spec.schedule": "0 0 * * 7"}, "spec.schedule"),
    ("CronJob", {"spec.schedule": "@every 1d"}, "spec.schedule"),
    ("CronJob", {"spec.schedule": "0 0 30 feb ?", "spec.timeZone": "Asia/Tokyo"}, None),
    *(("CronJob", {"spec.timeZone": name}, "spec.timeZone") for name in ("", "Local", "PST", "asia/tokyo")),
    ("Job", volume(emptyDir={"medium": "Memory", "sizeLimit": "16Gi"}), None),
    ("Job", volume(emptyDir={"sizeLimit": "16GB"}), "emptyDir.sizeLimit"),
    ("Job", volume(emptyDir={"sizeLimit": "-1"}), "emptyDir.sizeLimit"),
    ("Job", volume(downwardAPI={"items": [{"path": "a", **in_units("1MB")}]}), "divisor"),
    ("Job", {f"{MAIN}.env": [{"name": "A", "valueFrom": in_units("1Mi")}]}, None),
    ("Job", {f"{MAIN}.env": [{"name": "A", "valueFrom": in_units("1MB")}]}, "divisor"),
    ("Deployment", {"spec.selector": None}, "spec.selector"),
    ("Deployment", {"spec.selector": {}}, "spec.selector"),
    ("ReplicaSet", {"spec.selector.matchLabels.app": "b"}, "template.metadata.labels"),
    ("Deployment", {"spec.strategy": {"type": "Recreate", "rollingUpdate": {}}}, "rollingUpdate"),
    ("Deployment", {f"{POD}.activeDeadlineSeconds": 9}, "activeDeadlineSeconds"),
    ("StatefulSet", {"spec.podManagementPolicy": "parallel"}, "podManagementPolicy"),
    ("StatefulSet", {"metadata.name": "a.b"}, "metadata.name"),
]
"""Kind, changes, and the field that is refused, if any."""

SUSPENDED = {"spec.suspend": True}
OTHER_APP = {"spec.selector.matchLabels.app": "b", "spec.template.metadata.labels.app": "b"}
EDITS = [
    ("Job", RICH, {}, None),
    ("Job", volume(csi={"driver": "bucket.example.com"}), {}, None),
    ("Job", volume(), {}, None),
    ("Job", {}, {"spec.parallelism": 3, "spec.suspend": True, "metadata.labels.a": "b"}, None),
    ("Job", INDEXED, {"spec.parallelism": 3, "spec.completions": 3}, None),
    ("Job", SUSPENDED, {f"{POD}.nodeSelector.pool": "b"}, None),
    ("Deployment", RICH, {f"{MAIN}.image": "j", "spec.replicas": 2}, None),
    ("StatefulSet", CLAIMS, {f"{MAIN}.image": "j"}, None),
    ("CronJob", {}, {"spec.jobTemplate.spec.completions": 2}, None),
    ("Job", {}, {f"{MAIN}.resources.limits.cpu": 2}, "limits.cpu"),
    ("Job", {}, {f"{MAIN}.image": "j"}, "image"),
    ("Job", RICH, {f"{POD}.nodeSelector": None}, "nodeSelector"),
    ("Job", {}, {"spec.template.metadata.labels.app": "b"}, "labels.app"),
    ("Job", {}, {"spec.completions": 2}, "spec.completions"),
    ("Job", INDEXED, {"spec.completionMode": "NonIndexed"}, "spec.completionMode"),
    ("Job", SUSPENDED, {f"{MAIN}.image": "j"}, "image"),
    ("Deployment", {}, OTHER_APP, "spec.selector"),
    ("StatefulSet", {}, {"spec.podManagementPolicy": "Parallel"}, "podManagementPolicy"),
    ("StatefulSet", {}, CLAIMS, "volumeClaimTemplates"),
]
"""Kind, the changes of the object that exists, those of the edit, and the field that is refused, if any."""
