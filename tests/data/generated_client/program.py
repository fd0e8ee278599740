"""A user's program. `generated_models` is made from `/openapi.json`; nothing here imports ganger."""

import generated_models as m
from httpx2 import Client
from pydantic import BaseModel

SCHEDULING = "/apis/scheduling.k8s.io/v1beta1/namespaces/default"


def post(client: Client, path: str, body: BaseModel) -> bytes:
    reply = client.post(path, json=body.model_dump(mode="json"), params={"fieldValidation": "Strict"})
    return reply.raise_for_status().content


def create_node(client: Client) -> None:
    status = m.NodeStatus(allocatable={"nvidia.com/gpu": 4, "pods": "110"})
    post(client, "/api/v1/nodes", m.Node(metadata=m.ObjectMeta(name="n1"), status=status))


def create_gang(client: Client, name: str, size: int, parent: str | None = None) -> m.PodGroup:
    spec = m.PodGroupSpec(
        schedulingPolicy=m.PodGroupSchedulingPolicy(gang=m.GangSchedulingPolicy(minCount=size)),
        parentCompositePodGroupName=parent,
        workloadRef=m.WorkloadReference(workloadName=parent, templateName=name) if parent else None,
    )
    created = post(client, f"{SCHEDULING}/podgroups", m.PodGroup(metadata=m.ObjectMeta(name=name), spec=spec))
    resources = m.ResourceRequirements(limits={"nvidia.com/gpu": 1})
    member = m.PodSpec(
        schedulingGroup=m.PodSchedulingGroup(podGroupName=name),
        containers=[m.Container(name="main", image="train:1", resources=resources)],
    )
    for index in range(size):
        pod = m.Pod(metadata=m.ObjectMeta(name=f"{name}-{index}"), spec=member)
        post(client, "/api/v1/namespaces/default/pods", pod)
    return m.PodGroup.model_validate_json(created)


def create_tree(client: Client, name: str, sizes: dict[str, int]) -> None:
    policy = m.CompositePodGroupSchedulingPolicy(
        gang=m.CompositeGangSchedulingPolicy(minGroupCount=len(sizes))
    )
    children = [
        m.PodGroupTemplate(
            name=child,
            schedulingPolicy=m.PodGroupSchedulingPolicy(gang=m.GangSchedulingPolicy(minCount=size)),
        )
        for child, size in sizes.items()
    ]
    root = m.CompositePodGroupTemplate(name="root", schedulingPolicy=policy, podGroupTemplates=children)
    metadata = m.ObjectMeta(name=name)
    workload = m.Workload(metadata=metadata, spec=m.WorkloadSpec(compositePodGroupTemplates=[root]))
    post(client, f"{SCHEDULING}/workloads", workload)
    reference = m.WorkloadReference(workloadName=name, templateName="root")
    spec = m.CompositePodGroupSpec(workloadRef=reference, schedulingPolicy=policy)
    post(client, f"{SCHEDULING}/compositepodgroups", m.CompositePodGroup(metadata=metadata, spec=spec))
    for child, size in sizes.items():
        create_gang(client, child, size, parent=name)


def outcomes(client: Client, resource: str, name: str) -> list[str]:
    reply = client.get(f"/ganger/v1/namespaces/default/{resource}/{name}/history")
    events = (item.event.root for item in m.LogPage.model_validate_json(reply.content).items)
    attempts = (each.payload for each in events if isinstance(each, m.GroupAttemptedEvent))
    return [each.outcome for each in attempts if isinstance(each, m.GroupAttempted)]


def nodes_of_pods(client: Client) -> list[str | None]:
    pods = m.PodList.model_validate_json(client.get("/api/v1/namespaces/default/pods").content)
    return [each.spec.nodeName for each in pods.items if each.spec]


def conditions(client: Client, name: str) -> dict[str | None, str | None]:
    group = m.PodGroup.model_validate_json(client.get(f"{SCHEDULING}/podgroups/{name}").content)
    assert group.status is not None
    return {each.type: each.status for each in group.status.conditions or ()}
