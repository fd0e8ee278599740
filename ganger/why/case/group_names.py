"""The cluster's names for the groups that ganger makes of other systems' gangs, and for their minimum."""

from ganger.advising.scheduler_verdicts import gang_system_adapter
from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.objects import POD_GROUP, Group
from ganger.why.case.case import Case
lazy from ganger.interpreting.workloads.gang_systems.groups import OBJECT_NAME


def third_party_group_ref(case: Case, group: Group) -> Ref | None:
    """Return the Volcano, KAI or similar object that the group or its root comes from; else None."""
    root = case.state.forest.ancestor_chain(group.kind, group.key).root or group
    system = gang_system_adapter(case.trial(), root)
    if system is None or not system.kinds:
        return None
    return Ref(min(system.kinds)[1], root.namespace, _original_object_name(case, root))


def subgroup_name(case: Case, group: Group) -> str:
    """Return text like `subgroup decode`; empty if `group` is no part of another system's gang."""
    whole = third_party_group_ref(case, group) if group.parent is not None else None
    return (
        ""
        if whole is None
        else f"subgroup {_original_object_name(case, group).removeprefix(f'{whole.name}.')}"
    )


def minimum_field_phrase(case: Case, group: Group) -> Phrase:
    """Return text like `minMember of PodGroup train` for a third-party gang; else empty."""
    whole, part = third_party_group_ref(case, group), subgroup_name(case, group)
    if whole is None or whole.kind != POD_GROUP:
        return ()
    field = "minMember" if group.kind == POD_GROUP else "minSubGroup"
    return (f"{field} of {part} of " if part else f"{field} of ", whole)


def group_display_names(case: Case) -> dict[str, str]:
    """Return display names by subject, for the job's groups that the cluster calls differently."""
    titles = {}
    for group in case.job.groups:
        root = case.state.forest.ancestor_chain(group.kind, group.key).root if group.foreign else None
        if root is None or group.subject in titles or (whole := third_party_group_ref(case, root)) is None:
            continue
        for each in case.state.forest.tree(root).groups():
            if whole.subject != each.subject:
                titles[each.subject] = subgroup_name(case, each) or f"{whole.kind} {whole.key}"
    return titles


def _original_object_name(case: Case, group: Group) -> str:
    return str(annotations_of(case, group).get(OBJECT_NAME, group.name))


def annotations_of(case: Case, group: Group) -> dict[str, str]:
    return case.manifests_at([group.manifest])[group.manifest]["metadata"].get("annotations") or {}
