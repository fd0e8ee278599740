"""AppWrapper. Source: AppWrapper 1.2, workload.codeflare.dev/v1beta2.

A component is a whole object of any kind, even a Secret. So the components are not kept. The derived field
`wrapped` has an entry for each: what the reader of its kind keeps, or else the templates of its Pods.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec

from ganger.domain.workloads.jobs.manifests import Section, sections_of
from ganger.domain.workloads.jobs.reader import JobFacts, JobReader, PodRole
from ganger.domain.workloads.jobs.readers.general import GeneralReader, general_kind
from ganger.domain.workloads.jobs.unchecked_fields import unchecked_clauses
from ganger.domain.workloads.kept.declaration import Fields, ReadKind, Value, fields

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
_POD_SETS: Final = fields("replicas", template=Value.POD_TEMPLATE)
_STEP: Final = re.compile(r"\.([^.\[]+)|\[([0-9]{1,9})\]")


class _Component(NamedTuple):
    """A component that makes Pods: what it says of them, and those for which a queue reserves quota."""

    facts: JobFacts
    reserved: Sequence[PodRole]


class AppWrapperReader(GeneralReader):
    """Until it has made its components, their `readers` say which Pods it wants."""

    is_managed_by_kueue = True

    def __init__(self, readers: Sequence[JobReader]) -> None:
        self._readers = {reader.declared.name: reader for reader in readers}
        general = general_kind("AppWrapper", "workload.codeflare.dev", "v1beta2")
        jobs = {name: _kept_of(reader.declared) for name, reader in self._readers.items()}
        entry = {**jobs, **fields("kind", podSets=_POD_SETS)}
        declared = general._replace(kept={**general.kept, _WRAPPED: entry}, derive=self._derived)
        super().__init__(declared, "appwrapper-controller")

    def facts(self, manifest: Mapping[str, Any]) -> JobFacts:
        general, components = super().facts(manifest), self._components(manifest)
        if not components:
            return general
        inner = [each.facts for each in components]
        least = sum(each.minimum or sum(role.number for role in each.roles) for each in inner)
        return general._replace(
            roles=_named_apart([each.roles for each in inner]),
            minimum=least if any(each.minimum for each in inner) else None,
            makes=sum((Counter(each.makes) for each in inner), Counter[str]()),
            unchecked=tuple(clause for each in inner for clause in each.unchecked),
        )

    def reserved(self, manifest: Mapping[str, Any], facts: JobFacts) -> Sequence[PodRole]:
        return _named_apart([each.reserved for each in self._components(manifest)]) or facts.roles

    def is_new(self, manifest: Mapping[str, Any]) -> bool:
        return sections_of(manifest)[2].text("phase") in ("", "Suspended")

    def _components(self, manifest: Mapping[str, Any]) -> list[_Component]:
        """Raises ValueError with the path of the field in the AppWrapper as its user wrote it."""
        name, found = sections_of(manifest)[0], []
        whole = Section(manifest if _WRAPPED in manifest else self._wrapped_in(manifest))
        for index, entry in enumerate(whole.each(_WRAPPED)):
            place = f"spec.components[{index}]"
            try:
                if entry.text("kind") not in _WITHOUT_PODS:
                    found.append(self._component(Section(entry.fields), name, place))
            except ValueError as error:
                raise ValueError(f"{place}.template.{error}") from None
        return found

    def _component(self, entry: Section, wrapper: str, place: str) -> _Component:
        for kind in entry.fields.keys() & self._readers.keys():
            reader, job = self._readers[kind], entry.at(kind).fields
            facts = reader.facts(job)
            unchecked = (*facts.unchecked, *unchecked_clauses(job), *facts.excess_minimum)
            if facts.suspended:
                unchecked += (f"the job in its {place} is suspended",)
            if "scheduling" in Section(job).at("spec").fields:
                unchecked += (f"the gang of the job in its {place} was not checked",)
            facts = facts._replace(makes={**facts.makes, kind: 1}, unchecked=unchecked)
            return _Component(facts, reader.reserved(job, facts))
        roles = tuple(
            each.role(f"set{index}" if index else "main", each.number("replicas", 1), {}, {_LABEL: wrapper})
            for index, each in enumerate(entry.each("podSets"))
        )
        if roles:
            return _Component(JobFacts(roles), roles)
        clause = f"the {entry.text('kind') or 'object'} in its {place} was not checked"
        unknown = (PodRole("main", 0, None),) if entry.text("kind") in _NAMED_BY_PODS else ()
        return _Component(JobFacts(unknown, unchecked=(clause,)), unknown)

    def _derived(self, _name: str, text: bytes | msgspec.Raw) -> dict[str, Any]:
        return self._wrapped_in(msgspec.json.decode(text)) if b'"components"' in bytes(text) else {}

    def _wrapped_in(self, manifest: Mapping[str, Any]) -> dict[str, Any]:
        """The field `wrapped`. A component that is not understood has an empty entry."""
        components = _at(manifest, ".spec.components")
        return {_WRAPPED: list(map(self._entry, components))} if isinstance(components, list) else {}

    def _entry(self, component: Any) -> dict[str, Any]:
        from ganger.domain.workloads.read_kinds.keeping import only  # slow to load, and seldom needed here

        template, kind = _at(component, ".template"), _at(component, ".template.kind")
        group = str(_at(template, ".apiVersion")).rpartition("/")[0]
        if (reader := self._readers.get(f"{kind}.{group}")) is not None:
            declared = reader.declared
            job = only(template, _kept_of(declared), declared.annotations)
            derived = declared.derive("", msgspec.json.encode(template)) if declared.derive else {}
            return {declared.name: job | derived}
        declared_sets = [{"path": "template"}] if (kind, group) == ("Pod", "") else _at(component, ".podSets")
        if sets := list(_pod_sets(component, declared_sets)):
            is_whole = all(_at(each, ".template.spec.containers") for each in sets)
            return {"podSets": only(sets, _POD_SETS)} if is_whole else {}
        return {"kind": kind} if kind in (*_WITHOUT_PODS, *_NAMED_BY_PODS) else {}


def _kept_of(declared: ReadKind) -> Fields:
    metadata = fields("", "name", annotations=fields("", " ".join(declared.annotations)))
    return {name: kept for name, kept in declared.kept.items() if name != "status"} | {"metadata": metadata}


def _pod_sets(component: Any, declared: Any) -> Iterator[dict[str, Any]]:
    """The Pods that its user has declared for a component."""
    for each in declared if isinstance(declared, list) else ():
        yield {"replicas": _at(each, ".replicas"), "template": _at(component, f".{_at(each, '.path')}")}


def _at(value: Any, path: str) -> Any:
    """What is at a path such as `.spec.tasks[0].template`; None if there is nothing."""
    for field, index in _STEP.findall(path):
        if field:
            value = value.get(field) if isinstance(value, dict) else None
        else:
            value = value[int(index)] if isinstance(value, list) and int(index) < len(value) else None
    return value


def _named_apart(components: Sequence[Sequence[PodRole]]) -> tuple[PodRole, ...]:
    """The roles of all components. They have no path, since the kept AppWrapper lacks their templates."""
    names = Counter(role.name for roles in components for role in roles)
    return tuple(
        role._replace(name=role.name if names[role.name] == 1 else f"{role.name}-{index}", path=())
        for index, roles in enumerate(components)
        for role in roles
    )
