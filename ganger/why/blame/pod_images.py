"""The new images of a job's Pods, where the job does not show them: a runtime or a webhook can set them."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from ganger.domain.kube.kinds import POD
from ganger.interpreting.findings.changes import Action, Change, FieldChange, FieldPath, ListItem
from ganger.why.case.case import Case


def changes_of_images(case: Case, good_pods: Sequence[int]) -> Iterator[Change]:
    """Compare the job's Pods with the Pods at the positions `good_pods`. Who chose an image is unknown."""
    before = _images_by_container(case, good_pods)
    newest = max(good_pods, default=0)
    later = [pod.arrival for pod in case.job.pods if pod.arrival > newest]
    for path, images in _images_by_container(case, later).items():
        old = sorted(before[path].keys() - images.keys())
        new = sorted(images.keys() - before[path].keys())
        if len(old) != 1 or len(new) != 1:
            continue  # several roles can share the name of a container
        position = images[new[0]]
        yield Change(
            action=Action.RESUBMITTED,
            kind=POD.name,
            ref=case.ref,
            position=position,
            at=case.cluster.event(position).at,
            fields=(FieldChange(path, old[0], new[0]),),
            is_last_run_good=True,
        )


def _images_by_container(case: Case, pods: Sequence[int]) -> defaultdict[FieldPath, dict[str, int]]:
    """Return the images of each container, each with the position of the first Pod that has it."""
    images = defaultdict[FieldPath, dict[str, int]](dict)
    manifests = case.manifests_at(pods)
    for position in sorted(pods):
        for field in ("initContainers", "containers"):
            for container in manifests[position].get("spec", {}).get(field) or ():
                path = ("spec", field, ListItem((("name", container.get("name", "")),)), "image")
                if image := container.get("image"):
                    images[path].setdefault(image, position)
    return images
