"""Next steps for PersistentVolumeClaims that get no volume. No provisioner runs on a copy, so none is tested.

A claim without `storageClassName` can get a class later, and gets the default class when there is one. Any
other value cannot be changed, not even the empty one.
"""

from collections.abc import Container, Iterator, Mapping
from difflib import get_close_matches
from typing import Any

from ganger.domain.kube.kinds import PERSISTENT_VOLUME_CLAIM, STORAGE_CLASS, Kind
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.storage_classes import CLASS_ANNOTATION, DEFAULT_CLASS_ANNOTATIONS, is_default_class
from ganger.domain.kube.wording import first_few
from ganger.domain.state.unread_claims import never_read_kinds
from ganger.domain.volumes.facts import VolumeClaimFacts
from ganger.domain.volumes.supply import available_volumes
from ganger.interpreting.findings.commands import Command, kubectl_mark, kubectl_on_object, kubectl_set_field
from ganger.interpreting.findings.finding import Fix, Remedy
from ganger.why.case.case import Case
from ganger.why.checks.scheduling.shared_disks import SHARED_CLAIM_CURES, is_shared_within_job
from ganger.why.checks.scheduling.unplaced_pods import unplaced_pods


def advice_for_volume_claims(case: Case, restored: Container[str] = ()) -> list[Remedy]:
    """Return advice for the job's first faulty PersistentVolumeClaim; the others mostly fail alike.

    `restored` has the subjects of the objects that another remedy already creates again.
    """
    pods = (pod for each in unplaced_pods(case) for pod in each.pods)
    keys = (key for pod in pods if pod.spec.volumes for key in pod.spec.volumes.claim_keys(pod.key))
    claims = filter(None, map(case.state.volumes.claims.get, keys))
    return next(filter(None, (list(_steps_for_claim(case, claim, restored)) for claim in claims)), [])


def _steps_for_claim(case: Case, claim: VolumeClaimFacts, restored: Container[str]) -> Iterator[Remedy]:
    objects, ref = case.state.volumes, Ref.parse(f"{PERSISTENT_VOLUME_CLAIM.name}/{claim.key}")
    of_class, look = objects.class_of(claim), kubectl_on_object("describe", ref)
    if claim.is_read_write_once_pod and is_shared_within_job(case, claim.key):
        yield from map(_fix_volume_remedy, SHARED_CLAIM_CURES)
    elif claim.deleting:
        yield _fix_volume_remedy("use another claim, or create ", ref, " again when it is gone", command=look)
    elif claim.phase == "Lost" or (claim.volume and objects.volume_of(claim) is None):
        yield _fix_volume_remedy(
            f"create the PersistentVolume {claim.volume} for ", ref, ", or use another claim"
        )
    elif claim.is_bound:
        return
    elif claim.volume:
        yield _fix_volume_remedy(
            "make the volume named in ", ref, " available to it, or use another claim", command=look
        )
    elif available_volumes(objects, claim.request):
        return
    elif of_class is None:
        yield from _steps_for_missing_class(case, claim, ref, restored)
    elif not of_class.has_provisioner:
        yield _create_volume_step(claim, ref)
    elif not of_class.waits_for_consumer:
        yield _fix_volume_remedy(
            f"check that {of_class.provisioner} is running, and read the Events of ", ref, command=look
        )


def _steps_for_missing_class(
    case: Case, claim: VolumeClaimFacts, ref: Ref, restored: Container[str]
) -> Iterator[Remedy]:
    classes = case.state.volumes.classes
    usable = sorted(name for name, each in classes.items() if each.has_provisioner)
    is_unread = case.state.observed is not None and bool(never_read_kinds(case.state, STORAGE_CLASS))
    if wanted := claim.request.storage_class:
        if is_unread:
            return  # the class may well exist
        others = first_few(get_close_matches(wanted, classes, 1) or usable)
        instead = ("create ", ref, f" again with a class that exists ({others})") if others else ()
        if f"StorageClass/{wanted}" not in restored:
            yield _fix_volume_remedy(f"create StorageClass {wanted}", ", or " if instead else "", *instead)
        elif instead:
            yield _fix_volume_remedy(*instead)
        return
    manifest = _read_manifest(case, PERSISTENT_VOLUME_CLAIM, claim.key)
    annotations = manifest["metadata"].get("annotations") or {}
    if (manifest.get("spec") or {}).get("storageClassName") == "" or CLASS_ANNOTATION in annotations:
        yield _fix_volume_remedy(
            "create ", ref, ' again with a StorageClass, because the name "" turns off the default class'
        )
    elif usable:
        yield from _steps_to_set_storage_class(case, ref, usable)
    elif is_unread:
        yield _fix_volume_remedy(
            "set a StorageClass in ", ref, ", or ask your administrator for a default StorageClass"
        )
    else:
        yield _fix_volume_remedy("install a provisioner of volumes, and make its StorageClass the default")
    yield _create_volume_step(claim, ref)


def _steps_to_set_storage_class(case: Case, ref: Ref, usable: list[str]) -> Iterator[Remedy]:
    every = case.state.volumes.classes
    defaults = [name for name in every if is_default_class(_read_manifest(case, STORAGE_CLASS, name))]
    name = next((each for each in usable if each in defaults), usable[0])
    which = f"StorageClass {name}" if len(usable) == 1 else f"a StorageClass such as {name}"
    yield _fix_volume_remedy(
        f"set {which} in ", ref, command=kubectl_set_field(ref, ("spec", "storageClassName"), name)
    )
    if not defaults:
        mark = f"{DEFAULT_CLASS_ANNOTATIONS[0]}=true"
        command = kubectl_mark("annotate", [Ref(STORAGE_CLASS.name, "", name)], mark, "--overwrite")
        yield _fix_volume_remedy(
            f"make {which} the default, for all claims that name no class", command=command
        )


def _create_volume_step(claim: VolumeClaimFacts, ref: Ref) -> Remedy:
    name = claim.request.storage_class
    return _fix_volume_remedy(
        f"create a PersistentVolume {f'of class {name}' if name else 'without a class'} that matches ", ref
    )


def _read_manifest(case: Case, kind: Kind, key: str) -> Mapping[str, Any]:
    position = case.state.other_objects[kind.name][key].manifest
    return case.manifests_at([position])[position]


def _fix_volume_remedy(*phrase: str | Ref, command: Command | None = None) -> Remedy:
    return Remedy(kind=Fix.FIX_VOLUME, phrase=phrase, commands=(command,) if command else ())
