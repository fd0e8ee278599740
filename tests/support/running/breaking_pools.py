"""Three pools of one node, which break and recover while Pods wait for them."""

from ganger.domain.kube.times import SECOND
from ganger.testing.manifests import node, pod

POOLS = ("a", "b", "c")
FAULTS = (
    {"unschedulable": True},
    {"gpu": 7},
    {"taints": [{"key": "repair", "effect": "NoSchedule"}]},
    {"labels": {"pool": "other"}},
)


def node_of(pool, **fields):
    return node(f"{pool}-0", **{"gpu": 8, "labels": {"pool": pool}} | fields)


def waiting_pod(name, pool):
    return pod(name, gpu=8, nodeSelector={"pool": pool}, restartPolicy="Never")


def play(record, random):
    """Break and repair nodes, and create and delete Pods. Yield the Pods after each step."""
    pods, broken = {}, set()
    for step in range(14):
        pool = random.choice(POOLS)
        if step > 1 and random.random() < 0.6:
            record.put(node_of(pool) if pool in broken else node_of(pool, **random.choice(FAULTS)))
            broken ^= {pool}
        elif len(pods) > 2:
            record.delete(pods.pop(random.choice(list(pods))))
        else:
            pods[f"p{step}"] = waiting_pod(f"p{step}", pool)
            record.put(pods[f"p{step}"])
        record.wait(random.choice([10, 600, 4000]) * SECOND)
        yield pods
