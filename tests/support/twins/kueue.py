"""Kueue's controllers. ganger's quota model decides, and this module writes what Kueue then writes."""

from msgspec.structs import replace

from ganger.domain.kube.resources import to_quantity
from ganger.interpreting.quota.admission import AdmissionPredictor
from ganger.interpreting.quota.cycles import run_until_settled
from ganger.interpreting.quota.stop_reasons import cluster_queue_stop_reasons
from ganger.interpreting.quota.tree import QuotaTree
from ganger.interpreting.workloads.queues.kueue.reading import kueue_reading
from ganger.interpreting.workloads.queues.kueue.topology import TopologyRoom
from support.stopped_jobs.cluster import name_of, timestamp, uid_of
from support.stopped_jobs.jobs import KUEUE, preemption_message
from support.twins.cluster import Unplayable
from support.twins.samples import key_of

PRIORITY_LABEL = "kueue.x-k8s.io/priority-class"
_REQUIRED_TOPOLOGY = "kueue.x-k8s.io/podset-required-topology"
_LIVE_CONTROLLER = "example.com/budget"
_INACTIVE = {
    ("held", "ClusterQueue"): ("Stopped", "is stopped"),
    ("missing", "ResourceFlavor"): ("FlavorNotFound", "references missing ResourceFlavor(s): {}"),
    ("missing", "AdmissionCheck"): ("AdmissionCheckNotFound", "references missing AdmissionCheck(s): {}"),
    ("checkInactive", "AdmissionCheck"): (
        "AdmissionCheckInactive",
        "references inactive AdmissionCheck(s): {}",
    ),
}


def reconcile(cluster, runs):
    """Do one cycle: evict, or else admit and refuse."""
    for owner in (*cluster.find("ClusterQueue"), *cluster.find("Cohort")):
        _validate_quotas(owner)
    for check in cluster.find("AdmissionCheck"):
        _activate_check(cluster, check)
    for run in runs:
        run.workload = run.workload or _create_workload(cluster, run)
    by_key = {key_of(each.workload): each for each in runs if each.workload}
    state = cluster.record().state()
    reading = kueue_reading(state)
    tree = QuotaTree(reading.objects)
    _write_queue_conditions(cluster, tree)
    workloads = {key: reading.objects.workloads[key] for key in by_key}
    stops = {key: reading.extra_admission_stops(each) for key, each in workloads.items()}
    taking_part = {key: each for key, each in workloads.items() if not stops[key]}
    fits = TopologyRoom(state).fits
    settled = run_until_settled(replace(reading.objects, workloads=taking_part), fits)
    if (
        settled.unknown
        or not settled.at_rest
        or any(one.cannot_tell for each in stops.values() for one in each)
    ):
        raise Unplayable("the quota model cannot tell")
    if evictions := [each for each in settled.evicted if workloads[each.workload].reservation]:
        for each in evictions:
            _evict(cluster, by_key[each.workload], each.reason, by_key.get(each.by))
    elif settled.admitted:
        for key, admission in settled.admitted.items():
            _admit(cluster, by_key[key], admission)
    else:
        for key in (key for key, each in workloads.items() if not each.reservation):
            admission = AdmissionPredictor(tree, fits).predict(workloads[key])
            refusal = _refusal(admission, admission.stops or stops[key])
            cluster.ensure_condition(by_key[key].workload, "QuotaReserved", False, *refusal)


def _validate_quotas(owner):
    for group in owner["spec"].get("resourceGroups", ()):
        for flavor in group["flavors"]:
            if [each["name"] for each in flavor["resources"]] != group["coveredResources"]:
                raise Unplayable("a flavor must list the covered resources")


def _activate_check(cluster, check):
    if check["spec"]["controllerName"] == _LIVE_CONTROLLER:
        cluster.ensure_condition(check, "Active", True, "Active", "ready")
    elif "status" in check:
        raise Unplayable("the controller of a check is immutable")


def _create_workload(cluster, run):
    """Return the new Workload; None if its priority class is missing."""
    name = run.job["metadata"]["labels"][PRIORITY_LABEL]
    if (priority_class := cluster.get("WorkloadPriorityClass", name)) is None:
        return None
    pod_set = {"name": "main", "count": run.size, "template": run.template}
    if level := run.template["metadata"].get("annotations", {}).get(_REQUIRED_TOPOLOGY):
        pod_set["topologyRequest"] = {"required": level}
    spec = {
        "active": True,
        "queueName": run.queue,
        "podSets": [pod_set],
        "priority": priority_class["value"],
        "priorityClassRef": {"group": "kueue.x-k8s.io", "kind": "WorkloadPriorityClass", "name": name},
    }
    own_name = f"job-{name_of(run.job)}-{uid_of(run.job)[:5]}"
    return cluster.create("Workload", own_name, api=KUEUE, namespace=run.namespace, owner=run.job, spec=spec)


def _write_queue_conditions(cluster, tree):
    for name, queue in tree.objects.cluster_queues.items():
        condition = True, "Ready", "Can admit new workloads"
        if stop := next(cluster_queue_stop_reasons(tree, queue), None):
            if stop.cannot_tell:
                raise Unplayable("the quota model cannot tell")
            reason, words = _INACTIVE[stop.cause, stop.kind]
            condition = False, reason, f"Can't admit new workloads: {words.format(stop.name)}."
        cluster.ensure_condition(cluster.get("ClusterQueue", name), "Active", *condition)


def _admit(cluster, run, admission):
    flavors = dict(admission.flavors["main"])
    usage = {pair.resource: to_quantity(pair.resource, amount) for pair, amount in admission.usage.items()}
    assignment = {"name": "main", "count": run.size, "flavors": flavors, "resourceUsage": usage}
    ready = {"state": "Ready", "lastTransitionTime": timestamp(cluster.now)}
    status = {
        "admission": {"clusterQueue": admission.cluster_queue, "podSetAssignments": [assignment]},
        "admissionChecks": [{"name": name, **ready} for name in admission.checks],
    }
    reserved = f"Quota reserved in ClusterQueue {admission.cluster_queue}"
    cluster.stage_condition(run.workload, "QuotaReserved", True, "QuotaReserved", reserved)
    cluster.stage_condition(run.workload, "Admitted", True, "Admitted", "The workload is admitted")
    for each in list(run.workload["status"]["conditions"]):
        if each["type"] in ("Evicted", "Preempted"):
            message = f"Previously: {each['message']}"
            cluster.stage_condition(run.workload, each["type"], False, "QuotaReserved", message)
    cluster.update(run.workload, status=status)
    (flavor,) = set(flavors.values())
    run.resume(cluster.get("ResourceFlavor", flavor)["spec"]["nodeLabels"])


def _evict(cluster, run, reason, preemptor):
    workload = run.workload
    message = f"The {reason.removesuffix('Stopped')} is stopped"
    if preemptor:
        run.was_preempted = True
        message = preemption_message(preemptor.workload, preemptor.job)
        if reason != "InClusterQueue":
            message = message.replace("prioritization in the ClusterQueue", "reclamation within the cohort")
        cluster.stage_condition(workload, "Preempted", True, reason, message)
        reason = "Preempted"
    cluster.set_condition(workload, "Evicted", True, reason, message)
    cluster.emit(workload, "kueue-workload-controller", f"EvictedDueTo{reason}", message)
    cluster.emit(run.job, "batch/job-kueue-controller", "Stopped", message)
    run.suspend()
    del workload["status"]["admission"]
    cluster.stage_condition(workload, "QuotaReserved", False, "Pending", message)
    cluster.set_condition(workload, "Admitted", False, "NoReservation", "The workload has no reservation")


def _refusal(admission, stops):
    """Return the reason and the message of the condition QuotaReserved=False."""
    if not stops:
        return "Pending", f"couldn't assign flavors to pod set main: {', '.join(_flavor_faults(admission))}"
    stop = stops[0]
    if stop.cause == "namespaceNotSelected":
        return "Pending", "workload namespace doesn't match ClusterQueue selector"
    if not stop.kind.endswith("Queue"):
        return "Inadmissible", f"ClusterQueue {admission.cluster_queue} is inactive"
    fault = "doesn't exist" if stop.cause == "missing" else "is inactive"
    return "Inadmissible", f"{stop.kind} {stop.name.rpartition('/')[2]} {fault}"


def _flavor_faults(admission):
    yield from (f"resource {each} unavailable in ClusterQueue" for each in admission.uncovered)
    if admission.no_topology:
        yield 'topology "racks" allows to fit only 1 out of 2 pod(s)'
    for grade in admission.grades:
        if taint := grade.taint:
            words = f"{taint.key} {taint.value} {taint.effect} <nil>"
            yield f"untolerated taint {{{words}}} in flavor {grade.flavor}"
        elif grade.out:
            yield f"flavor {grade.flavor} doesn't match node affinity"
        yield from (_quota_fault(each) for each in grade.resources if each.request > each.free)


def _quota_fault(grade):
    flavor, resource = grade.pair
    if grade.request <= grade.most:
        missing = to_quantity(resource, grade.request - grade.free)
        return f"insufficient unused quota for {resource} in flavor {flavor}, {missing} more needed"
    return (
        f"insufficient quota for {resource} in flavor {flavor}, previously considered podsets requests (0) + "
        f"current podset request ({to_quantity(resource, grade.request)}) > "
        f"maximum capacity ({to_quantity(resource, grade.most)})"
    )
