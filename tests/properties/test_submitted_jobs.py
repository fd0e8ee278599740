"""`whatif` says of a manifest what `why` says of the job after its submission."""

from pathlib import Path
from tempfile import TemporaryDirectory

from hypothesis import given, settings

from ganger.whatif.applying import apply_any
from ganger.whatif.whatif import whatif
from support.objects.busy_clusters import busy_clusters
from support.questions.asking import answer
from support.running.observed import added, observed
from support.suite.rounds import rounds


def as_written(manifest):
    metadata = {
        name: value for name, value in manifest["metadata"].items() if name in ("name", "namespace", "labels")
    }
    return {name: manifest[name] for name in ("apiVersion", "kind", "spec")} | {"metadata": metadata}


def without_job(cluster, job):
    """The other objects, and the manifests that the job's user has submitted."""

    def is_own(manifest):
        metadata = manifest["metadata"]
        names = [metadata["name"], *(each["name"] for each in metadata.get("ownerReferences", ()))]
        return metadata.get("namespace") == job.team and job.name in names

    written = [
        as_written(each) for each in cluster.objects if is_own(each) and each["kind"] in ("Job", "PodGroup")
    ]
    for each in written:
        if each["kind"] == "Job" and not job.pool:  # Kueue has added the labels of a flavor
            each["spec"] = each["spec"] | {
                "template": {"spec": each["spec"]["template"]["spec"] | {"nodeSelector": None}}
            }
    return [each for each in cluster.objects if not is_own(each)], written


@settings(max_examples=rounds(15, ci=100), deadline=None)
@given(busy_clusters(waiting=(1, 2, 5, 12)))
def test_the_newest_waiting_job_gets_the_verdict_and_the_cause_of_why(cluster):
    job = cluster.waiting[-1]
    before = answer(cluster.objects, job.subject)
    others, written = without_job(cluster, job)
    with TemporaryDirectory() as folder, observed(Path(folder), added(*others), listed=True) as saved:
        (after,) = whatif(saved, lambda fork: apply_any(fork, written)).submitted
    assert (before.started, after.starts) == (False, False)
    assert after.findings[0].code == before.findings[0].code
    assert after.findings[0].summary in before.findings[0].summary  # that also says if it waits its turn
