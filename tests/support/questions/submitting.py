"""The answer of `whatif` for a job as its user has written it."""

from pathlib import Path
from tempfile import TemporaryDirectory

from ganger.whatif.apply_manifests import apply_to_fork
from ganger.whatif.whatif import whatif
from support.running.observed import added, observed


def as_written(manifest):
    metadata = {
        name: value for name, value in manifest["metadata"].items() if name in ("name", "namespace", "labels")
    }
    return {name: manifest[name] for name in ("apiVersion", "kind", "spec")} | {"metadata": metadata}


def whatif_submit(objects, written):
    with TemporaryDirectory() as folder, observed(Path(folder), added(*objects), listed=True) as saved:
        (job,) = whatif(saved, lambda fork: apply_to_fork(fork, written)).submitted
    return job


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
            template = each["spec"]["template"]
            template = template | {"spec": template["spec"] | {"nodeSelector": None}}
            each["spec"] = each["spec"] | {"template": template}
    return [each for each in cluster.objects if not is_own(each)], written
