"""A job does not wait its turn for nodes from which a service's anti-affinity bars it."""

from random import Random

from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.kube.pod_affinity import REQUIRED
from ganger.interpreting.findings.finding import Outlook
from ganger.why.waiting.overview import unstarted_jobs
from support.objects.build import pod
from support.objects.busy_clusters import POOL, POOLS, busy_clusters
from support.objects.small_clusters import RACK
from support.questions.asking import case_of


def label_pods_with_job_names(busy):
    for job in busy.of_kind("Job"):
        job["spec"]["template"]["metadata"] = {"labels": {"app": job["metadata"]["name"]}}
    for each in (*busy.of_kind("Pod"), *busy.of_kind("Workload")):
        labeled = each if each["kind"] == "Pod" else each["spec"]["podSets"][0]["template"]
        labeled.setdefault("metadata", {})["labels"] = {"app": each["metadata"]["ownerReferences"][0]["name"]}


def guard(node, job, restart_policy):
    """A Pod without requests that bars `job` from the rack of `node`."""
    term = {"topologyKey": RACK, "labelSelector": {"matchLabels": {"app": job.name}}}
    affinity = {"podAntiAffinity": {REQUIRED: [term]}}
    fields = {"nodeName": node, "affinity": affinity, "restartPolicy": restart_policy}
    made = pod(f"guard-{node}", namespace=job.team, cpu="0", **fields)
    made["metadata"] |= {"uid": f"guard-{node}", "creationTimestamp": "2026-01-01T00:00:00Z"}
    return made | {"status": {"phase": "Running"}}


def listed_outlook(objects, job):
    with case_of(objects, job.subject) as case:
        listed = unstarted_jobs(case.cluster, case.state, case.now, None)
    return next(each.outlook for each in listed if each.job.subject == job.subject)


def fits_outside(busy, job, racks):
    places = {}
    for labels in busy.nodes.values():
        if labels[POOL] in busy.pools_for(job) and labels[RACK] not in racks:
            on_node = min(POOLS[labels[POOL]][name] // amount for name, amount in job.requests.items())
            places[labels[RACK]] = places.get(labels[RACK], 0) + on_node
    most = max(places.values(), default=0) if job.needs_rack else sum(places.values())
    return most >= (job.pods if job.is_gang else 1)


@given(busy_clusters(waiting=(2, 5), messages=False), st.integers(0, 99), st.sampled_from([1, 0.7, 0.3]))
def test_listed_job_waits_only_if_it_fits_outside_the_racks_that_bar_it(busy, seed, share):
    label_pods_with_job_names(busy)
    job, random = busy.waiting[-1], Random(seed)
    guards = {name: "Always" if random.random() < share else "Never" for name in busy.nodes}
    barred = {busy.nodes[name][RACK] for name, policy in guards.items() if policy == "Always"}
    unread = random.choice([None, "Job"]) if busy.has_kueue else None  # then its Workload has the template
    objects = [each for each in busy.objects if each["kind"] != unread]
    outlook = listed_outlook([*objects, *(guard(n, job, policy) for n, policy in guards.items())], job)
    if not fits_outside(busy, job, barred):
        assert outlook is not Outlook.WAITING
    elif not busy.has_kueue:
        assert outlook is not Outlook.STUCK
