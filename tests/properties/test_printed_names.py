"""Each job name that a command prints leads `why` and `history` to that job."""

import re

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.domain.errors import GangerError
from ganger.history.lookup.namespaces import logged_namespaces_with
from ganger.questions.history_question import HistoryQuestion
from ganger.questions.local_questions import LocalQuestions
from ganger.questions.observing import open_saved_or_running_cluster
from ganger.questions.settings import ObservedCluster
from ganger.questions.targets import NameQuery
from support.commands.cli_world import Ganger
from support.objects.build import group, node, pod
from support.objects.job_objects import batch_job, owned
from support.paths import DATA, REPO
from support.running.observed import added, observed
from support.suite.rounds import rounds

LISTINGS = ("changes --all", "queue", "why -A", "rejections -A", "rejections -A --by job", "report --by job")
SOURCES = [
    *sorted(REPO.glob("examples/incidents/*.jsonl")),
    *sorted(REPO.glob("examples/clusters/*.json")),
    *sorted(DATA.glob("stories/*.zst")),
    *sorted(DATA.glob("lives/*.zst")),
]
WITHOUT_JOBS = "one-more-node.json"


def names_in(text, namespaces):
    """Return each `namespace/name`, `kind/namespace/name` and `Kind namespace/name`, but no queue."""
    text = re.sub(r"(?m)^(\S+) +([A-Z][\w.]*)/([^/\s]+) ", r"\2/\1/\3 ", text)  # the columns of `report`
    kind = r"\w[\w.]*/|(?:\w*(?:Job|Set|Group)|Pod|Workload|Deployment) "
    key = rf"(?:{'|'.join(namespaces)})/\w(?:[\w.@-]*\w)?"
    return set(re.findall(rf"(?<![\w./-])(?<!Queue )(?:{kind})?{key}(?![\w/-])", text))


def key_in(name):
    return "/".join(re.split("[ /]", name)[-2:])


def ask(questions, name):
    """Return the name with which the answer of `why` begins, and the positions of the history."""
    target = NameQuery((name,), "default", only=False)
    answer, _ = questions.why(target, at=None, level=0, deadline=0)
    explained = answer.object.title if answer.job is None else " ".join(answer.headline.split()[:2])
    return explained, [each.event.position for each in questions.events(target, HistoryQuestion()).items]


def misread_names(questions, names):
    for name in sorted(names):
        try:
            explained, history = ask(questions, name)
        except GangerError as error:
            yield f"{name}: {error}"
            continue
        if (
            key_in(explained) != key_in(name)
            or not history
            or ask(questions, explained) != (explained, history)
        ):
            yield f"{name}: taken for {explained}"


@pytest.mark.slow(one_in=18, ci_one_in=6)
@pytest.mark.parametrize(
    "path",
    [each for each in SOURCES if each.name != WITHOUT_JOBS],
    ids=lambda path: f"{path.parent.name}/{path.name}",
)
def test_why_and_history_take_each_printed_name(path, capsys, monkeypatch):
    ganger = Ganger(capsys, monkeypatch)
    with open_saved_or_running_cluster(ObservedCluster(files=(path,))) as cluster:
        namespaces = logged_namespaces_with(cluster, cluster.state, "")

        def printed_names(*commands):
            texts = (ganger(*each.split(), "--from", str(path)).out for each in commands)
            return names_in("\n".join(texts), namespaces)

        names = printed_names(*LISTINGS)
        drains = [f"whatif --drain {name}" for name in sorted(cluster.state.node_records)[:1]]
        names |= printed_names(f"why {max(names)}", f"timeline {max(names)}", *drains)
        names |= set(map(key_in, names))
        assert list(misread_names(LocalQuestions(cluster), names)) == []


@pytest.mark.slow
@settings(max_examples=rounds(15, full=300))
@given(
    st.dictionaries(
        st.tuples(
            st.sampled_from(["default", "ml", "node", "deploy"]), st.sampled_from(["a", "a-1", "ml", "pods"])
        ),
        st.tuples(st.sampled_from(["Job", "PodGroup", "Pod"]), st.booleans()),
        min_size=1,
        max_size=5,
    )
)
def test_jobs_with_confusing_names_are_told_apart_also_after_their_deletion(tmp_path_factory, jobs):
    changes = list(added(node("n1")))
    for (namespace, name), (kind, is_deleted) in jobs.items():
        objects = objects_of_job(kind, namespace, name)
        changes += added(*objects)
        if is_deleted:
            changes += [{"type": "DELETED", "object": each} for each in reversed(objects)]
    with observed(tmp_path_factory.mktemp("names"), changes) as cluster:
        questions = LocalQuestions(cluster)
        for (namespace, name), (kind, _) in jobs.items():
            title = f"{kind} {namespace}/{name}"
            _, history = ask(questions, title)
            for printed in (title, f"{namespace}/{name}", f"{kind.lower()}/{namespace}/{name}"):
                assert ask(questions, printed) == (title, history)


def objects_of_job(kind, namespace, name):
    if kind == "Pod":
        return [pod(name, namespace=namespace)]
    if kind == "PodGroup":
        return [group(name, 1, namespace=namespace), pod(f"{name}-x", group=name, namespace=namespace)]
    job = batch_job(name)
    job["metadata"] |= {"namespace": namespace, "uid": f"{namespace}-{name}"}
    return [job, owned(pod(f"{name}-x", namespace=namespace), job)]
