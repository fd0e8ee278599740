"""The events that add and delete the Pods and the groups of a run. Nothing admits or checks them."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any, Final

import msgspec

from ganger.domain import events as ev
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.objects import POD_GROUP, Pod
from ganger.domain.state.stored_manifests import RUN_SECONDS
from ganger.plan.load import LoadJob, LoadPods, LoadTemplate
from ganger.simulate.job_controller import ascending_uids

_encode: Final = msgspec.json.Encoder().encode


class RunObjects:
    """Builds the events that add and delete a simulation's Pods and groups.

    Jobs in one gang share their groups, which are deleted with the last such job. The caller may append to
    `templates`.
    """

    def __init__(self, templates: Sequence[LoadTemplate]) -> None:
        self._templates, self._uids = templates, ascending_uids()
        self._group_names: dict[str, str] = {}
        self._jobs_in: Counter[str] = Counter()
        """How many jobs in the State have each group, by its name."""

    def add_groups(self, job: LoadJob, number: int) -> tuple[list[str], list[ev.Payload]]:
        """Register the job's groups. Return their names, and the creation events of the new ones."""
        names: list[str] = []
        payloads: list[ev.Payload] = []
        for index, group in enumerate(job.groups):
            name = unique_object_name(job, number, index)
            names.append(name := name if group.uid is None else self._group_names.setdefault(group.uid, name))
            self._jobs_in[name] += 1
            if self._jobs_in[name] > 1:
                continue
            manifest = _build_manifest(name, name, template := self._templates[group.template], {})
            if group.parent is not None:
                parent = {"parentCompositePodGroupName": names[group.parent]}
                manifest["spec"] = {**msgspec.json.decode(template.spec), **parent}
            fields: dict[str, Any] = {"key": f"{job.namespace}/{name}", "object": _to_raw_json(manifest)}
            payloads.append(ev.PAYLOADS[f"{group.kind}Added"](**fields))
        return names, payloads

    def delete_groups(self, job: LoadJob, names: list[str]) -> Iterator[ev.Payload]:
        """Yield deletions for the groups that no other job shares. `names` are from `add_groups`."""
        for name, group in reversed(list(zip(names, job.groups, strict=False))):
            self._jobs_in[name] -= 1
            if not self._jobs_in[name]:
                del self._jobs_in[name]
                gone = ev.PodGroupDeleted if group.kind == POD_GROUP else ev.CompositePodGroupDeleted
                yield gone(key=f"{job.namespace}/{name}", uid=name)

    def pod_added_event(
        self, name: str, pods: LoadPods, group: str | None, node: str | None, now: int
    ) -> ev.PodAdded:
        """Build a PodAdded event. A started Pod that has no `node` now gets only its remaining run time."""
        template, run_us = self._templates[pods.template], pods.run_us
        if node is None and pods.started_us is not None and run_us is not None:
            run_us = max(run_us - (now - pods.started_us), 0)
        annotations = {} if run_us is None else {RUN_SECONDS: str(run_us // SECOND)}
        manifest = _build_manifest(name, next(self._uids), template, annotations)
        if node is not None:
            manifest["status"] = {"phase": "Running", "startTime": rfc3339(pods.started_us or now)}
        return ev.PodAdded(
            key=f"{template.namespace}/{name}", group=group, node=node, object=_to_raw_json(manifest)
        )

    def daemon_added_event(self, template: int, node: str, now: int) -> ev.PodAdded:
        return self.pod_added_event(f"daemon-{next(self._uids)}", LoadPods(template), None, node, now)


def unique_object_name(job: LoadJob, number: int, index: int, *, is_member: bool = False) -> str:
    """Return a unique Pod or group name that sorts as in `ganger simulate`, since names break ties."""
    name = job.name.rpartition("/")[2]
    return f"{name}-{index} {number}" if is_member else f"{name} {number}-{index}"


def pod_deleted_event(pod: Pod) -> ev.PodDeleted:
    return ev.PodDeleted(key=pod.key, uid=pod.uid, group=pod.group, node=pod.node)


def pod_started_event(key: str, started_us: int) -> ev.PodUpdated:
    return ev.PodUpdated(key=key, status=_to_raw_json({"phase": "Running", "startTime": rfc3339(started_us)}))


def manifest_of_victim(pod: Pod) -> msgspec.Raw:
    """Return the minimal manifest that the kubelet reads when a victim's grace period is over."""
    metadata = {"name": pod.name, "namespace": pod.namespace, "uid": pod.uid}
    return _to_raw_json({"metadata": metadata, "spec": {"nodeName": pod.node}})


def _build_manifest(
    name: str, uid: str, template: LoadTemplate, annotations: dict[str, str]
) -> dict[str, Any]:
    metadata = {
        "name": name,
        "namespace": template.namespace,
        "uid": uid,
        "labels": dict(template.labels),
        "annotations": {**dict(template.annotations), **annotations},
    }
    return {"metadata": metadata, "spec": msgspec.Raw(template.spec)}


def _to_raw_json(value: object) -> msgspec.Raw:
    return msgspec.Raw(_encode(value))
