"""Reads the kinds that a JobKind declares: those of users, and the built-in ones in `kubeflow_kinds.json`."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from ganger.domain.kube.wording import count_noun, first_few
from ganger.domain.objects import Pod
from ganger.interpreting.findings.finding import Quoted
from ganger.interpreting.workloads.jobs.job_kind import (
    EACH_ITEM,
    EACH_VALUE,
    ITSELF,
    ROOT,
    EndDeclaration,
    JobKind,
    RoleDeclaration,
    retained_fields_of,
    split_path,
)
from ganger.interpreting.workloads.jobs.manifests import (
    ManifestSection,
    field_value_error,
    name_spec_and_status,
)
from ganger.interpreting.workloads.jobs.reader import (
    UNKNOWN_CONTROLLER,
    CreationOrder,
    JobChild,
    JobFacts,
    JobReader,
    OperatorProgress,
    OperatorStatus,
    PodRole,
)
from ganger.interpreting.workloads.jobs.readers.general import GeneralReader, declare_generic_job_kind
from ganger.interpreting.workloads.jobs.unchecked_fields import with_unchecked_fields
from ganger.interpreting.workloads.trimming.declaration import (
    CONDITIONS,
    Fields,
    ReadKind,
    fields,
    merged_fields,
)


class _FoundRole(NamedTuple):
    declaration: RoleDeclaration
    pods: PodRole
    least: int | None
    lacks_replicas: bool


class JobKindReader(JobReader):
    """Reads the jobs of a kind that a JobKind document declares.

    Unless the declaration says how a job ends, its status is read like that of an unknown kind.
    """

    further_fields: Fields = fields()
    """The fields below `spec` that a subclass reads."""

    def __init__(self, declaration: JobKind, *, is_of_user: bool = False) -> None:
        self.is_of_user, self.replaces_deleted_pods = is_of_user, not is_of_user
        self.declaration, spec, kind = declaration, declaration.spec, declaration.declared_kind
        self.controller, self.name_label = spec.operator or UNKNOWN_CONTROLLER, spec.name_label or ""
        self.managers, self.retries_on_change = spec.managers, spec.retries_on_change
        self.keeps_its_size, self.ends = not spec.resizable, spec.declares_end_states or None
        if spec.harmless_events:
            self.routine_warning = re.compile(
                rf"(?:\w+ )?(?:{'|'.join(map(re.escape, spec.harmless_events))})"
            )
        general = declare_generic_job_kind(kind.name, kind.group)
        self._general = None if spec.declares_end_states else GeneralReader(general, self.controller)
        self.has_general_status = self._general is not None
        status = general.kept["status"] if self._general else fields(conditions=CONDITIONS)
        kept = merged_fields({"status": status, "spec": self.further_fields}, retained_fields_of(spec))
        declared = ReadKind(kind, kept, narrow_status=general.narrow_status if self._general else None)
        self.declared = with_unchecked_fields(declared, *spec.unchecked, is_of_user=is_of_user)

    def parse_job(self, manifest: Mapping[str, Any]) -> JobFacts:
        spec, job, status = (
            self.declaration.spec,
            ManifestSection(manifest),
            name_spec_and_status(manifest)[2],
        )
        found_roles, not_found = self._find_roles(job)
        suspended = _DeclaredField.from_path(job, spec.suspend).path_if_true()
        manager = _DeclaredField.from_path(job, spec.managed_by).text()
        manager = "" if manager in self.managers else manager
        runs = manager and status.first_true_condition(self.controller, "Running")
        seconds = None if suspended else _DeclaredField.from_path(job, spec.active_deadline_seconds).number()
        later = tuple(each.pods.name for each in found_roles if each.declaration.created_later)
        rule = f"the Pods of {' and '.join(later)} are created only when the others are ready"
        guessed = first_few([each.pods.name for each in found_roles if each.lacks_replicas])
        facts = JobFacts(
            (*(each.pods for each in found_roles), *([PodRole("main", 0, None)] if not_found else [])),
            _gang_minimum(_DeclaredField.from_path(job, spec.minimum).number(), found_roles),
            suspended,
            deadline=status.time_after_start(seconds),
            manager=manager,
            order=CreationOrder(rule, later) if later else None,
            operator_status=OperatorStatus(OperatorProgress.RUNS, "its condition Running is True")
            if runs
            else None,
            unchecked=(
                *(f"the path {path} of its JobKind finds no role in it" for path in not_found),
                *(
                    f"the path {each.declaration.template} of its JobKind finds nothing in {each.pods.name}"
                    for each in found_roles
                    if each.pods.template is None and each.pods.number
                ),
                *(
                    f"the path {each.declaration.replicas} of its JobKind finds no count in {each.pods.name},"
                    " and the JobKind has no defaultReplicas"
                    for each in found_roles
                    if each.lacks_replicas and each.declaration.replicas
                ),
                *_role_minimum_clauses(found_roles),
            ),
            assumed=(f"1 Pod is assumed for {guessed}, since its JobKind gives no count.",)
            if guessed
            else (),
        )
        if self._general is None:
            return facts._replace(
                succeeded=self._find_end_condition(job, spec.succeeded),
                failed=self._find_end_condition(job, spec.failed),
            )
        general = self._general.parse_job({"status": status.fields})
        said = facts.operator_status or general.operator_status
        return facts._replace(succeeded=general.succeeded, failed=general.failed, operator_status=said)

    def missing_pods(
        self, manifest: Mapping[str, Any], facts: JobFacts, pods: Sequence[Pod], children: Sequence[JobChild]
    ) -> Sequence[PodRole] | None:
        """Count the missing Pods. Raise ValueError if a path in the JobKind matches nothing in the job."""
        if any(role.template is None for role in facts.roles) and facts.unchecked:
            raise ValueError("; ".join(facts.unchecked))
        return super().missing_pods(manifest, facts, pods, children)

    def _find_roles(self, job: ManifestSection) -> tuple[list[_FoundRole], list[str]]:
        """Return the job's roles, and the JobKind paths that match no role. The first match wins."""
        roles: dict[tuple[object, ...], _FoundRole] = {}
        not_found = []
        for role in self.declaration.spec.roles:
            steps = split_path(role.path.removeprefix(ROOT))
            sections = [each for each in _sections_at(job, steps) if self._counts_as_role(job, each, role)]
            if not sections and role.if_missing == "Invalid":
                field = role.path.lstrip("$.").partition(".*")[0].partition("[")[0]
                raise field_value_error(field, "Required value")
            if not sections and role.if_missing == "CannotTell":
                not_found.append(role.path)
            for section in sections:
                roles.setdefault((*section.path, role.template), self._read_role(job, section, role))
        if not roles and not not_found:
            not_found = [role.path for role in self.declaration.spec.roles]
        return _roles_with_unique_names(list(roles.values())), not_found

    def _counts_as_role(self, job: ManifestSection, section: ManifestSection, role: RoleDeclaration) -> bool:
        """Whether a section is a role. False only for an optional role that has no Pod template."""
        template = _DeclaredField.from_path(section, role.template, job)
        is_alone = EACH_VALUE not in role.path and role.if_missing == "Skip"
        return not is_alone or template.section.fields.get(template.name) is not None

    def _read_role(self, job: ManifestSection, section: ManifestSection, role: RoleDeclaration) -> _FoundRole:
        *_, before, last = ("", *section.path)
        place = f"{before}{last}" if isinstance(last, int) else "main" if last == "spec" else last
        name = _DeclaredField.from_path(section, role.name, job).text() or str(place).lower()
        marks = {role.label: name} if role.label else {}
        labels = {self.name_label: job.at("metadata").text("name")} if self.name_label else {}
        number = _DeclaredField.from_path(section, role.replicas, job).number()
        lacks_replicas = number is None and role.default_replicas is None
        number = next(each for each in (number, role.default_replicas, 1) if each is not None)
        template = _DeclaredField.from_path(section, role.template, job)
        if role.if_missing != "Invalid" and template.section.fields.get(template.name) is None:
            pods = PodRole(name, number, None, (), tuple(marks.items()))
        else:
            pods = template.section.build_pod_role(name, number, marks, labels, template.name)
        return _FoundRole(
            role, pods, _DeclaredField.from_path(section, role.min_replicas, job).number(), lacks_replicas
        )

    def _find_end_condition(self, job: ManifestSection, end: EndDeclaration | None) -> Quoted | None:
        if end is None:
            return None
        status, phase = job.at("status"), _DeclaredField.from_path(job, self.declaration.spec.phase).text()
        by_phase = (
            status.quote_status(self.controller, phase, status.text("message"))
            if phase in end.phases
            else None
        )
        return status.first_true_condition(self.controller, *end.conditions) or by_phase


class _DeclaredField(NamedTuple):
    """A field of a job that a path in a JobKind points to. An empty path gives an unset field."""

    section: ManifestSection
    name: str

    @classmethod
    def from_path(
        cls, start: ManifestSection, path: str, job: ManifestSection | None = None
    ) -> _DeclaredField:
        if not path:
            return cls(ManifestSection({}), "")
        if path == ITSELF:
            name: Any = start.path[-1]  # the index of an item works as a key, too
            return cls(
                ManifestSection({name: start.fields if "spec" in start.fields else None}, start.path[:-1]),
                name,
            )
        *above, name = split_path(path.removeprefix(ROOT))
        return cls((job if job and path.startswith(ROOT) else start).at(*above), name)

    def text(self) -> str:
        return self.section.text(self.name)

    def number(self) -> int | None:
        return self.section.number(self.name, None)

    def path_if_true(self) -> tuple[str | int, ...]:
        return self.section.path_if_true(self.name)


def _sections_at(start: ManifestSection, steps: Sequence[str]) -> Iterator[ManifestSection]:
    """Yield the manifest sections that match a path with wildcards: maps sorted by key, lists in order."""
    if not steps:
        yield start
        return
    for name in sorted(start.fields) if steps[0] == EACH_VALUE else steps[:1]:
        if start.fields.get(name) is None:
            continue
        if steps[1:2] == (EACH_ITEM,):
            yield from (found for item in start.items_of(name) for found in _sections_at(item, steps[2:]))
        else:
            yield from _sections_at(start.at(name), steps[1:])


def _roles_with_unique_names(roles: Sequence[_FoundRole]) -> list[_FoundRole]:
    names = Counter(each.pods.name for each in roles)
    return [
        each._replace(pods=each.pods._replace(name=f"{each.pods.name}-{index}"))
        if names[each.pods.name] > 1
        else each
        for index, each in enumerate(roles)
    ]


def _role_minimum_clauses(roles: Sequence[_FoundRole]) -> Iterator[str]:
    """Yield a clause for each minimum above its number of Pods. Roles can share a minimum of the job."""
    numbers = Counter[tuple[str, int]]()
    for role in roles:
        path = role.declaration.min_replicas
        field = path.lstrip("$.") + ("" if path.startswith(ROOT) else f" of {role.pods.name}")
        numbers[field, role.least or 0] += role.pods.number
    for (field, least), number in numbers.items():
        if least > number:
            yield f"{field} is {least}, but it has only {count_noun(number, 'Pod')}, so it may grow or wait"


def _gang_minimum(stated: int | None, roles: Sequence[_FoundRole]) -> int | None:
    """Return the larger of the job's minimum and the sum of its roles' minimums; None if none is set."""
    if all(each.least is None for each in roles):
        return stated
    least = (each.pods.number if each.least is None else min(each.least, each.pods.number) for each in roles)
    return max(stated or 0, sum(least), 1)
