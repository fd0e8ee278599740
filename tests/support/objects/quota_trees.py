"""Builds the input of the model of Kueue. Each queue has a LocalQueue of its name in the namespace `team`."""

from ganger.interpreting.quota.admission import AdmissionPredictor
from ganger.interpreting.quota.objects import (
    ClusterQueue,
    Cohort,
    FlavorResource,
    KueuePodSet,
    KueueWorkload,
    LocalQueue,
    PairQuota,
    QuotaObjects,
    QuotaReservation,
    ResourceFlavor,
    ResourceGroup,
)
from ganger.interpreting.quota.tree import QuotaTree

GPU = FlavorResource("h100", "gpu")


def queue(name, nominal, cohort="all", *, borrow=None, lend=None, flavors=("h100",), **fields):
    return ClusterQueue(
        name=name,
        cohort=cohort,
        groups=(ResourceGroup(("gpu",), tuple(flavors)),),
        quotas={FlavorResource(flavor, "gpu"): PairQuota(nominal, borrow, lend) for flavor in flavors},
        **{"namespace_selector": (), **fields},
    )


def waiting(name, queue, gpus, *, pod_set=None, **fields):
    pods = KueuePodSet(name="main", count=gpus, requests={"gpu": 1}, **pod_set or {})
    return KueueWorkload(namespace="team", name=name, queue=queue, pod_sets=(pods,), **fields)


def running(name, queue, gpus, *, since_us=0, **fields):
    held = QuotaReservation(cluster_queue=queue, usage={GPU: gpus}, since_us=since_us)
    return waiting(name, queue, gpus, reservation=held, **fields)


def objects(*things, **fields):
    def of(kind):
        return [one for one in things if isinstance(one, kind)]

    flavors = [ResourceFlavor(name="h100"), ResourceFlavor(name="a100"), *of(ResourceFlavor)]
    return QuotaObjects(
        flavors={one.name: one for one in flavors},
        cluster_queues={one.name: one for one in of(ClusterQueue)},
        cohorts={one.name: one for one in of(Cohort)},
        local_queues={
            f"team/{one.name}": LocalQueue(namespace="team", name=one.name, cluster_queue=one.name)
            for one in of(ClusterQueue)
        },
        workloads={one.key: one for one in of(KueueWorkload)},
        **{"now_us": 100, **fields},
    )


def predict_admission(objects, workload, fits_topology=None, *, tree=None):
    return AdmissionPredictor(tree or QuotaTree(objects), fits_topology).predict(workload)
