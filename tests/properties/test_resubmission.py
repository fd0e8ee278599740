"""On a copy, removing a job undoes its submission, and a changed job fares like a new job."""

from itertools import product
from typing import NamedTuple

import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.events import KindListed
from ganger.domain.kube.kinds import NODE, VOLUME_KINDS
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME
from ganger.interpreting.workloads.jobs.registry import READER_OF
from ganger.testing.manifests import GPU, group, node, pod
from ganger.whatif.apply_manifests import apply_to_fork
from ganger.whatif.deleted_jobs import delete_from_fork, parse_kind_to_delete
from ganger.whatif.whatif import whatif
from ganger.why.case.case import Case
from ganger.why.question import why_job
from ganger.worker.cluster import Cluster
from support.objects import devices, volumes
from support.objects.sample_jobs import SAMPLES
from support.objects.submitted_jobs import QUEUE, VOLCANO, claim_of, kai_queue, kueue, thing
from support.questions.submitting import as_written
from support.running.observed import added, observed

SYSTEMS = ("none", "own group", "labels", "Kueue", "Volcano", "own Volcano group", "KAI")
CLAIMS = ("no claim", "device", "volume")
WITHOUT_TEMPLATE = ("SparkApplication.sparkoperator.k8s.io",)
ALL_GPUS = 24


def templates_in(value):
    if isinstance(value, dict) and "containers" in value.get("spec", ()):
        yield value
    elif isinstance(value, dict | list):
        for each in value.values() if isinstance(value, dict) else value:
            yield from templates_in(each)


def in_team(manifest):
    return volumes.with_metadata(manifest, namespace="team")


class Setup(NamedTuple):
    """A job of `size` Pods with a node each. Of the three nodes, two are in the pool `small`."""

    kind: str
    system: str
    claims: str
    size: int = 3
    gpus: int = 8
    pool: str | None = None
    quota: int = ALL_GPUS

    def cluster(self):
        pools = {"n0": "small", "n1": "small", "n2": "other"}
        objects = [node(n, cpu="64", memory="512Gi", gpu=8, labels={"pool": p}) for n, p in pools.items()]
        for namespace, name in product(("team", "kube-system"), ("volcano", "kai-scheduler")):
            probe = pod(name, node="n0", namespace=namespace, schedulerName=name)
            objects.append(probe | {"status": {"phase": "Running"}})
        if self.claims == "device":
            link = devices.claim("link", devices.request(deviceClassName="link"))
            template = devices.resource("ResourceClaimTemplate", "link", spec=link["spec"])
            objects += [devices.resource("DeviceClass", "link"), in_team(template)]
            objects += [devices.pool(devices.gpus(2), name, driver="link.example.com") for name in pools]
        if self.claims == "volume":
            objects.append(volumes.storage_class("fast"))
        return [*objects, *self._queues_and_groups()]

    def _queues_and_groups(self):
        if self.system == "own group":
            yield group("gang", self.size, namespace="team")
        if self.system == "Kueue":
            *shared, local = kueue(self.quota)
            resources = shared[1]["spec"]["resourceGroups"][0]
            for name in ("cpu", "memory"):
                resources["coveredResources"].append(name)
                resources["flavors"][0]["resources"].append({"name": name, "nominalQuota": "1T"})
            yield from (*shared, in_team(local))
        if "Volcano" in self.system:
            yield thing(VOLCANO, "Queue", "default", {"capability": {GPU: self.quota}}, namespace="")
        if self.system == "own Volcano group":
            gang = thing(VOLCANO, "PodGroup", "gang", {"minMember": self.size}, "team")
            yield gang | {"status": {"phase": "Inqueue"}}
        if self.system == "KAI":
            yield kai_queue("default-queue", limit=self.quota)

    def manifests(self):
        written = list(map(as_written, SAMPLES[self.kind](self.size, self.gpus).written))
        if self.system == "Kueue":
            written[-1]["metadata"]["labels"] = {QUEUE: "main"}
        if self.kind == "RayJob.ray.io":  # Kueue requires it
            written[-1]["spec"]["shutdownAfterJobFinishes"] = True
        for template in templates_in(written):
            self._join_system(template.setdefault("metadata", {}), template["spec"])
            self._add_claims(template["spec"])
            if self.pool:
                template["spec"]["nodeSelector"] = {"pool": self.pool}
        return written

    def _join_system(self, metadata, spec):
        if self.system == "own group":
            spec["schedulingGroup"] = {"podGroupName": "gang"}
        if self.system == "labels":
            metadata.setdefault("labels", {}).update({GANG_NAME: "gang", GANG_MINIMUM: str(self.size)})
        if "Volcano" in self.system:
            spec["schedulerName"] = "volcano"
        if self.system == "own Volcano group":
            metadata["annotations"] = {"scheduling.k8s.io/group-name": "gang"}
        if self.system == "KAI":
            spec["schedulerName"] = "kai-scheduler"

    def _add_claims(self, spec):
        if self.claims == "device":
            spec["resourceClaims"] = [{"name": "link", "resourceClaimTemplateName": "link"}]
        if self.claims == "volume":
            template = {"spec": claim_of("1Gi") | {"storageClassName": "fast"}}
            spec["volumes"] = [{"name": "scratch", "ephemeral": {"volumeClaimTemplate": template}}]

    def is_possible(self):
        if self.kind in WITHOUT_TEMPLATE:
            return (self.system, self.claims) == ("none", "no claim")
        if self.system == "Kueue":  # its quota of devices is not modelled
            reader = READER_OF.get(self.kind)
            return self.claims != "device" and reader is not None and reader.is_managed_by_kueue
        return (self.kind, self.system) != ("Job.batch.volcano.sh", "KAI")


def setups():
    """Each kind with each system, and the claims in turn. A Job gets each system with each claim."""
    for (row, kind), (column, system) in product(enumerate(SAMPLES), enumerate(SYSTEMS)):
        has_all = kind in ("Job.batch", *WITHOUT_TEMPLATE) or system == "Kueue"
        for claims in CLAIMS if has_all else [CLAIMS[(row + column) % len(CLAIMS)]]:
            if (setup := Setup(kind, system, claims)).is_possible():
                yield pytest.param(setup, id=f"{kind}, {system}, {claims}")


@pytest.fixture
def open_cluster(tmp_path_factory):
    return lambda setup: observed(tmp_path_factory.mktemp("log"), added(*setup.cluster()), listed=True)


def submit(cluster, manifests):
    """Return the answer of `whatif`, and the cluster as it is after the submission."""
    cluster.append_observed([KindListed(kind=kind.name) for kind in (NODE, *VOLUME_KINDS)])
    (job,) = whatif(cluster, lambda fork: apply_to_fork(fork, manifests), save="after").submitted
    return job, Cluster.open(cluster.log.store, "after", clock=cluster.clock)


def room_and_objects(state):
    """Leaves out PersistentVolumes, which their provisioner deletes later."""
    tables = {"Pod": state.pods, "PodGroup": state.groups, **state.other_objects, **state.read_objects}
    tables.pop("PersistentVolume", None)
    used = {(name, *each) for name in state.nodes.names() for each in state.nodes.used(name).items()}
    objects = {(kind, key, each.uid) for kind, table in tables.items() for key, each in table.items()}
    return {each for each in used if each[-1]} | objects


@pytest.mark.slow(one_in=80, ci_one_in=13)
@pytest.mark.parametrize("setup", list(setups()))
def test_submitting_and_removing_a_job_leaves_the_room_and_all_other_objects(open_cluster, setup):
    *needed, _ = manifests = setup.manifests()
    with open_cluster(setup) as cluster:
        job, after = submit(cluster, manifests)
        before = room_and_objects(cluster.state)
        view = Case(after, after.state, after.state.at, Ref.parse(job.subject)).job
        assert len(view.bound) == setup.size, job
        left = set()

        def remove(fork):
            outcomes = delete_from_fork(fork, [(parse_kind_to_delete(job.kind), "team/train")])
            left.update(room_and_objects(fork.state))
            return outcomes

        whatif(after, remove)
    assert before <= left
    assert [kind.partition(".")[0] for kind, *_ in left - before] == [each["kind"] for each in needed]


def changed_by(setup, remedy):
    """Return the setup of a user who has followed `remedy`; None if it is no change of the job."""
    match remedy.kind:
        case "dropConstraint":
            return setup._replace(pool=None)
        case "lowerRequest":
            return setup._replace(gpus=int(remedy.after))
        case "lowerMinimum":
            return setup._replace(size=setup.size - int(remedy.before) + int(remedy.after))
    return None


@pytest.mark.slow(one_in=160, ci_one_in=41)
@pytest.mark.parametrize("setup", [each for each in setups() if not each.id.startswith(WITHOUT_TEMPLATE)])
def test_a_tested_remedy_has_the_result_of_the_changed_manifests_in_a_new_cluster(open_cluster, setup):
    has_queue = setup.system not in ("none", "own group", "labels")
    for quota in (ALL_GPUS, 16) if has_queue else (ALL_GPUS,):
        stuck = setup._replace(pool="small", quota=quota)
        with open_cluster(stuck) as cluster:
            job, after = submit(cluster, stuck.manifests())
            assert job.starts is False, job
            remedies = list(job.would_help)
            if after.state.pods.keys() != cluster.state.pods.keys():
                remedies += why_job(after, Ref.parse(job.subject), budget=SearchBudget(200)).would_help
        tested = {changed_by(stuck, each) for each in remedies if each.proved} - {None}
        if len(list(templates_in(setup.manifests()))) == 1:  # else the search may change another template
            assert (stuck._replace(pool=None) in tested) == (quota == ALL_GPUS), remedies
        for changed in tested:
            with open_cluster(changed) as cluster:
                job, after = submit(cluster, changed.manifests())
                view = Case(after, after.state, after.state.at, Ref.parse(job.subject)).job
            assert job.starts is not False, (changed, job)
            assert len(view.bound) == changed.size
