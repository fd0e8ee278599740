"""AppWrapper. Source: AppWrapper 1.2, workload.codeflare.dev/v1beta2.

A component is a whole object of any kind, even a Secret. So the components are not stored. The derived field
`wrapped` has an entry for each: what the reader of its kind retains, or else the templates of its Pods.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec

from ganger.domain.kube.wording import count_noun
from ganger.interpreting.workloads.jobs.manifests import (
    ManifestSection,
    fault_of,
    field_value_error,
    name_spec_and_status,
)
from ganger.interpreting.workloads.jobs.reader import JobFacts, JobReader, OwnerKind, PodRole
from ganger.interpreting.workloads.jobs.readers.general import GeneralReader, declare_generic_job_kind
from ganger.interpreting.workloads.jobs.unchecked_fields import (
    UNCHECKED,
    has_unread_gang,
    unchecked_clauses,
    unchecked_fields_of_pod,
    unchecked_paths,
    with_unchecked_fields,
)
from ganger.interpreting.workloads.trimming.declaration import FieldContent, Fields, ReadKind, fields
lazy from ganger.interpreting.workloads.read_kinds.field_selection import select_fields

_WRAPPED: Final = "wrapped"
_LABEL: Final = "workload.codeflare.dev/appwrapper"
_WITHOUT_PODS: Final = ("ConfigMap", "Ingress", "NetworkPolicy", "Role", "RoleBinding", "Secret", "Service")
_NAMED_BY_PODS: Final = (
    "PersistentVolumeClaim",
    "PodGroup",
    "ResourceClaim",
    "ResourceClaimTemplate",
    "ServiceAccount",
)
"""Without such a component, the Pods of the others would seem to wait for it."""
_POD_SETS: Final = fields("replicas", template=FieldContent.POD_TEMPLATE)
_STEP: Final = re.compile(r"\.([^.\[]+)|\[([0-9]{1,9})\]")


class _Component(NamedTuple):
    """A component that makes Pods: its facts, and the Pods for which a queue reserves quota."""

    facts: JobFacts
    reserved: Sequence[PodRole]


class AppWrapperReader(GeneralReader):
    """Reads an AppWrapper. Until its components are created, its Pods come from their templates."""

    is_managed_by_kueue = True

    def __init__(self, readers: Sequence[JobReader]) -> None:
        self._readers = {reader.declared.name: reader for reader in readers}
        general = declare_generic_job_kind("AppWrapper", "workload.codeflare.dev", "v1beta2")
        jobs = {name: _retained_component_fields(reader.declared) for name, reader in self._readers.items()}
        entry = {**jobs, **fields("kind", podSets=_POD_SETS), UNCHECKED: FieldContent.TEXT}
        declared = general._replace(kept={**general.kept, _WRAPPED: entry}, derive=self._derive_fields)
        super().__init__(with_unchecked_fields(declared), "appwrapper-controller")

    def parse_job(self, manifest: Mapping[str, Any]) -> JobFacts:
        general, components = super().parse_job(manifest), self._read_components(manifest)
        if not components:
            return general
        inner = [each.facts for each in components]
        return general._replace(
            roles=_roles_with_unique_names([each.roles for each in inner]),
            minimum=None if inner[1:] else inner[0].minimum,  # one job's spare Pods do not help another
            makes=sum((Counter(each.makes) for each in inner), Counter[str]()),
            unchecked=tuple(clause for each in inner for clause in each.unchecked),
            unchecked_paths=tuple(path for each in inner for path in each.unchecked_paths),
            assumed=tuple(sentence for each in inner for sentence in each.assumed),
            adds_ports=any(each.adds_ports for each in inner),
            other_gang=next((each.other_gang for each in inner if each.other_gang), ""),
            may_be_unread_gang=any(each.may_be_unread_gang for each in inner),
        )

    def roles_for_quota(self, manifest: Mapping[str, Any], facts: JobFacts) -> Sequence[PodRole]:
        return (
            _roles_with_unique_names([each.reserved for each in self._read_components(manifest)])
            or facts.roles
        )

    def has_created_no_children(self, manifest: Mapping[str, Any]) -> bool:
        return name_spec_and_status(manifest)[2].text("phase") in ("", "Suspended")

    def _read_components(self, manifest: Mapping[str, Any]) -> list[_Component]:
        """Parse the components that create Pods. Raise ValueError with the path of an invalid field."""
        name, components = name_spec_and_status(manifest)[0], []
        whole = ManifestSection(manifest if _WRAPPED in manifest else self._build_wrapped_field(manifest))
        for index, entry in enumerate(whole.items_of(_WRAPPED)):
            place = f"spec.components[{index}]"
            try:
                if entry.text("kind") not in _WITHOUT_PODS:
                    components.append(self._read_component(ManifestSection(entry.fields), name, place))
            except ValueError as error:
                fault = fault_of(error)
                raise field_value_error(f"{place}.template.{fault.field}", fault.message) from None
        return components

    def _read_component(self, entry: ManifestSection, wrapper: str, place: str) -> _Component:
        for kind in entry.fields.keys() & self._readers.keys():
            reader, job = self._readers[kind], entry.at(kind).fields
            facts = reader.parse_job(job)
            unchecked = (*facts.unchecked, *_clauses_in(job, place), *facts.excess_minimum_clauses)
            if facts.manager:
                unchecked += (f"{facts.manager} manages the job in its {place}",)
            if facts.suspended:
                unchecked += (f"the job in its {place} is suspended",)
            if facts.groups or facts.joins or facts.may_be_unread_gang or has_unread_gang(job):
                unchecked += (f"the gang of the job in its {place} was not checked",)
                facts = facts._replace(may_be_unread_gang=True, other_gang=f"the gang of the job in {place}")
            owner = OwnerKind(reader.declared.kind.api_version, reader.declared.kind.name)
            roles = tuple(role._replace(owner=role.owner or owner) for role in facts.roles)
            facts = facts._replace(roles=roles, makes={**facts.makes, kind: 1}, unchecked=unchecked)
            facts = facts._replace(unchecked_paths=(*facts.unchecked_paths, *unchecked_paths(job)))
            return _Component(facts, reader.roles_for_quota(job, facts))
        roles = tuple(
            each.build_pod_role(
                f"set{index}" if index else "main", each.number("replicas", 1), {}, {_LABEL: wrapper}
            )
            for index, each in enumerate(entry.items_of("podSets"))
        )
        if roles:
            assumed = (
                f"Its {place} is assumed to have {count_noun(sum(each.number for each in roles), 'Pod')}."
            )
            facts = JobFacts(
                roles,
                unchecked=_clauses_in(entry.fields, place),
                unchecked_paths=unchecked_paths(entry.fields),
            )
            return _Component(
                facts if entry.text("kind") == "Pod" else facts._replace(assumed=(assumed,)), roles
            )
        clause = f"the {entry.text('kind') or 'object'} in its {place} was not checked"
        unknown = (PodRole("main", 0, None),) if entry.text("kind") in _NAMED_BY_PODS else ()
        return _Component(JobFacts(unknown, unchecked=(clause,)), unknown)

    def _derive_fields(self, _name: str, text: bytes | msgspec.Raw) -> dict[str, Any]:
        return self._build_wrapped_field(msgspec.json.decode(text)) if b'"components"' in bytes(text) else {}

    def _build_wrapped_field(self, manifest: Mapping[str, Any]) -> dict[str, Any]:
        """Build the field `wrapped`, a trimmed copy of each component. An unknown component is empty."""
        components = _value_at_path(manifest, ".spec.components")
        return {_WRAPPED: list(map(self._trim_component, components))} if isinstance(components, list) else {}

    def _trim_component(self, component: Any) -> dict[str, Any]:
        template, kind = _value_at_path(component, ".template"), _value_at_path(component, ".template.kind")
        group = str(_value_at_path(template, ".apiVersion")).rpartition("/")[0]
        if (reader := self._readers.get(f"{kind}.{group}")) is not None:
            declared = reader.declared
            job = select_fields(template, _retained_component_fields(declared), declared.annotations)
            derived = declared.derive("", msgspec.json.encode(template)) if declared.derive else {}
            return {declared.name: job | derived}
        declared_sets = (
            [{"path": "template"}] if (kind, group) == ("Pod", "") else _value_at_path(component, ".podSets")
        )
        if sets := list(_declared_pod_sets(component, declared_sets)):
            is_whole = all(_value_at_path(each, ".template.spec.containers") for each in sets)
            of_pod = {"kind": kind} if kind == "Pod" else {}
            unchecked = next(filter(None, (unchecked_fields_of_pod(each["template"]) for each in sets)), {})
            return {"podSets": select_fields(sets, _POD_SETS), **of_pod, **unchecked} if is_whole else {}
        return {"kind": kind} if kind in (*_WITHOUT_PODS, *_NAMED_BY_PODS) else {}


def _clauses_in(component: Mapping[str, Any], place: str) -> tuple[str, ...]:
    return tuple(f"in its {place}, {clause}" for clause in unchecked_clauses(component))


def _retained_component_fields(declared: ReadKind) -> Fields:
    metadata = fields("", "name", annotations=fields("", " ".join(declared.annotations)))
    return {name: kept for name, kept in declared.kept.items() if name != "status"} | {"metadata": metadata}


def _declared_pod_sets(component: Any, declared: Any) -> Iterator[dict[str, Any]]:
    """Yield the replicas and the Pod template of each entry in a component's `podSets`."""
    for each in declared if isinstance(declared, list) else ():
        yield {
            "replicas": _value_at_path(each, ".replicas"),
            "template": _value_at_path(component, f".{_value_at_path(each, '.path')}"),
        }


def _value_at_path(value: Any, path: str) -> Any:
    """Return the value at a path such as `.spec.tasks[0].template`; None if there is none."""
    for field, index in _STEP.findall(path):
        if field:
            value = value.get(field) if isinstance(value, dict) else None
        else:
            value = value[int(index)] if isinstance(value, list) and int(index) < len(value) else None
    return value


def _roles_with_unique_names(components: Sequence[Sequence[PodRole]]) -> tuple[PodRole, ...]:
    """Merge the Pod roles of all components, numbering duplicate names and dropping template paths.

    The paths are dropped because the stored AppWrapper lacks the components that they point into.
    """
    names = Counter(role.name for roles in components for role in roles)
    return tuple(
        role._replace(name=role.name if names[role.name] == 1 else f"{role.name}-{index}", path=())
        for index, roles in enumerate(components)
        for role in roles
    )
