"""A reproduction has the answer of its cluster, as `why -f` prints it, and no job or node to spare."""

import json
from itertools import islice
from pathlib import Path

import pytest

from ganger.domain.kube.phrase import Ref
from ganger.history.lookup.jobs import all_jobs
from ganger.interpreting.workloads.jobs.job_view import view_of
from ganger.questions.observing import open_saved_or_running_cluster
from ganger.questions.settings import ObservedCluster
from ganger.reproduce.answers import answer_of_dump
from ganger.reproduce.reproduce import NotReproducible, reproduce
from ganger.why import question
from support.commands.cli_world import Ganger
from support.objects.build import GPU, group
from support.objects.job_objects import batch_job, owned
from support.objects.saved import saved_cluster, saved_names
from support.questions.creating import spec_of, thing
from support.running.observed import refused
from support.suite.rounds import rounds

TRAIN = Ref("Job", "team", "train")


@pytest.fixture
def ganger(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    return Ganger(capsys, monkeypatch)


def saved(dump):
    Path("dump.json").write_text(json.dumps(dump))
    return "dump.json"


def as_list(objects):
    return {"apiVersion": "v1", "kind": "List", "items": objects}


def reduced(dump, job=TRAIN, **options):
    with open_saved_or_running_cluster(ObservedCluster(files=(Path(saved(dump)),))) as cluster:
        return reproduce(cluster, cluster.state, cluster.clock.now(), job, **options)


def printed_answer(ganger, dump, job=TRAIN):
    _, out, _ = ganger("why", job.subject, "-f", saved(dump), "-o", "json", "--deadline", "0")
    if not out:
        return None
    answer = json.loads(out)
    main = next(iter(answer["findings"]), {})
    figures = [main.get("shortage", {}).get(field) for field in ("resource", "needed", "room")]
    return answer.get("outlook"), main.get("code"), *figures


def name_of(manifest):
    return manifest["kind"], manifest["metadata"].get("namespace", ""), manifest["metadata"]["name"]


def jobs_of(dump):
    """Return the names of each job's objects, and of the gangs that it is in."""
    with open_saved_or_running_cluster(ObservedCluster(files=(Path(saved(dump)),))) as cluster:
        jobs = {}
        for job in all_jobs(cluster, cluster.state, None):
            view = view_of(cluster.state, cluster.manifests_at, job)
            refs = [part.ref for part in view.parts]
            refs += (Ref.parse(record.subject) for record in (*view.pods, *view.groups))
            jobs[job] = {(ref.kind.partition(".")[0], ref.namespace, ref.name) for ref in refs}
    for names in jobs.values():
        for each in dump["items"]:
            owners = each["metadata"].get("ownerReferences", ())
            if any((owner["kind"], name_of(each)[1], owner["name"]) in names for owner in owners):
                names.add(name_of(each))
    return jobs


def whole_jobs_of(dump):
    """Yield the objects of each job. A PodGroup that has lost its owner is still a part of its Pods' job."""
    jobs = jobs_of(dump)
    present = set(map(name_of, dump["items"]))
    for job, names in jobs.items():
        if names.isdisjoint(present):  # the gang of a Kueue Workload has no object of its own
            yield names | {("Workload", job.namespace, job.name)}
        elif not any(names < other for other in jobs.values()):
            yield names


def nodes_with_pods(dump):
    for name in names_of(dump, "Node"):
        on_node = (each for each in dump["items"] if each.get("spec", {}).get("nodeName") == name)
        yield {("Node", "", name), *map(name_of, on_node)}


def names_of(dump, kind):
    return [each["metadata"]["name"] for each in dump["items"] if each["kind"] == kind]


def culprits_in(ganger, dump, job):
    changes = json.loads(ganger("why", job.subject, "-f", saved(dump), "-o", "json").out).get("changes", ())
    refs = (Ref.parse(each["object"]) for each in changes)
    return {(ref.kind, ref.namespace, ref.name) for ref in refs}


@pytest.mark.slow(ci_one_in=360)
@pytest.mark.parametrize("name", saved_names())
def test_saved_case_keeps_its_answer_and_has_no_job_or_node_to_spare(ganger, name):
    dump = as_list(saved_cluster(name))
    jobs = jobs_of(dump)
    answers = ((job, printed_answer(ganger, dump, job)) for job in jobs)
    unstarted = ((job, answer) for job, answer in answers if answer[0])
    for job, answer in islice(unstarted, rounds(1, full=1000)):
        small = reduced(dump, job).dump
        assert printed_answer(ganger, small, job) == answer
        own = jobs[job] & set(map(name_of, dump["items"]))
        assert own <= set(map(name_of, small["items"]))
        # The jobs of its gang stay too, even if the label that joined them is then removed.
        of_gang = set().union(*(names for names in jobs.values() if names & jobs[job]))
        needed = of_gang | culprits_in(ganger, dump, job)
        # Jobs and nodes are judged with all their fields, which show the obstacles behind the cause.
        whole = reduced(dump, job, deadline=0)
        kept = set(map(name_of, small["items"]))
        for names in filter(needed.isdisjoint, [*whole_jobs_of(small), *nodes_with_pods(small)]):
            fewer = [each for each in whole.dump["items"] if name_of(each) in kept - names]
            assert not answer_of_dump(small | {"items": fewer}, job).is_same_as(whole.answer), names


def gang(name, *nodes):
    spec = spec_of({GPU: "8", "cpu": "1"}, {GPU: "8"}, schedulingGroup={"podGroupName": name})
    owner = batch_job(name, template={"spec": spec}, parallelism=len(nodes), completions=len(nodes))
    yield from (owner, group(name, len(nodes), namespace="team"))
    for index, node in enumerate(nodes):
        pod = owned(thing("Pod", f"{name}-{index}", spec=spec, status={"phase": "Running"}), owner)
        yield pod | {"spec": spec | {"nodeName": node}} if node else refused(pod, "")


def busy_cluster():
    """Return 16 nodes, of which `n0` is free, and the gang `train`, which needs 3."""
    room = {"cpu": "64", "pods": "110", GPU: "8"}
    status = {"capacity": room, "allocatable": room}
    nodes = [thing("Node", f"n{index}", namespace="", status=status) for index in range(16)]
    running = [each for index in range(1, 16) for each in gang(f"run-{index}", f"n{index}")]
    return as_list([*nodes, *running, *gang("train", None, None, None)])


def test_only_the_fields_that_matter_stay(ganger):
    small = reduced(busy_cluster()).dump
    assert names_of(small, "Node") == ["n0", "n1", "n2"]
    statuses = [each["status"] for each in small["items"] if each["kind"] == "Node"]
    assert statuses == [{"allocatable": {"pods": "110", GPU: "8"}}] * 3
    phases = [each["status"]["phase"] for each in small["items"] if "nodeName" in each.get("spec", {})]
    assert phases == ["Running"] * 2


def test_deadline_gives_the_smallest_so_far(ganger):
    result = reduced(busy_cluster(), deadline=0)
    assert (result.stopped_by, result.trials) == ("deadline", 0)
    assert printed_answer(ganger, result.dump) == printed_answer(ganger, busy_cluster())


def test_interrupt_gives_the_smallest_so_far(ganger):
    def interrupt(trials, objects):
        if objects < 50:
            raise KeyboardInterrupt

    result = reduced(busy_cluster(), on_progress=interrupt)
    assert result.stopped_by == "interrupt"
    assert 3 < len(names_of(result.dump, "Node")) < 16
    assert printed_answer(ganger, result.dump) == printed_answer(ganger, busy_cluster())


def test_crash_of_why_is_not_traded_for_another_crash(ganger, monkeypatch):
    def crash(case):
        if "n7" in case.state.node_records:
            raise KeyError(len(case.state.pods))
        raise KeyError("another bug")

    monkeypatch.setattr(question, "findings_of", crash)
    small = reduced(busy_cluster()).dump
    assert (names_of(small, "Node"), names_of(small, "Job")) == (["n7"], ["train"])


def test_cause_that_objects_lack_is_an_error_with_both_answers(ganger, monkeypatch):
    other = busy_cluster()
    del other["items"][0]
    monkeypatch.setattr("ganger.reproduce.reproduce.dump_of", lambda *_: other)
    with pytest.raises(NotReproducible, match=r"Job team/train: .* on 2 of 3.* on 3 of 3"):
        reduced(busy_cluster())
