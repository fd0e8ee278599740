"""Workloads: validation of their tree of templates, and which fields an update may change.

Source: Kubernetes 1.37, pkg/apis/scheduling/validation and declarative validation; KEP-6012.
"""

from collections.abc import Iterator, Sequence

from ganger.domain.errors import FieldError
from ganger.domain.kube.kinds import WORKLOAD
from ganger.domain.kube.version_rules import ClusterVersion
from ganger.interpreting.admission import faults, names
from ganger.interpreting.admission.api_types import meta
from ganger.interpreting.admission.api_types.scheduling import (
    CompositePodGroupTemplate,
    PodGroupTemplate,
    TypedLocalObjectReference,
    Workload,
    WorkloadSpec,
)
from ganger.interpreting.admission.groups import (
    IMMUTABLE_AFTER_POLICY,
    basic_disruption_faults,
    disruption_mode_faults,
    duplicate_name_faults,
    immutable_faults,
    is_basic,
    is_mode_all,
    policy_update_faults,
    priority_faults,
    required_dns_label_faults,
    resource_claim_faults,
    scheduling_policy_faults,
    topology_constraint_faults,
)

MAX_TEMPLATES = 8
MAX_LEVELS = 5
"""WorkloadMaxTreeDepth of Kubernetes 1.38."""

Template = PodGroupTemplate | CompositePodGroupTemplate
Parent = WorkloadSpec | CompositePodGroupTemplate

_LISTS = ("podGroupTemplates", "compositePodGroupTemplates")


def workload_faults(workload: Workload, version: ClusterVersion) -> Iterator[FieldError]:
    spec = workload.ensured_spec
    yield from meta.meta_faults(WORKLOAD, workload.meta)
    yield from _cross_template_faults(spec)
    yield from _exactly_one_list_faults(spec)
    if spec.controller_ref is not None:
        yield from _controller_ref_faults("spec.controllerRef", spec.controller_ref)
    yield from _template_lists_faults("spec", spec, version)
    if version.has_beta_trees:
        yield from _basic_template_faults("spec", spec)


def _basic_template_faults(path: str, parent: Parent) -> Iterator[FieldError]:
    """Yield an error for each basic template below `parent` that has the mode `all`, or a gang as parent."""
    policy = parent.scheduling_policy if isinstance(parent, CompositePodGroupTemplate) else None
    is_gang = policy is not None and policy.gang is not None
    for field, children in _child_templates_by_field(parent):
        for index, child in enumerate(children):
            at = f"{path}.{field}[{index}]"
            if is_gang and is_basic(child.scheduling_policy):
                text = "must be `gang` when the schedulingPolicy of the parent template is `gang`"
                yield faults.invalid(f"{at}.schedulingPolicy", "basic", text)
            yield from basic_disruption_faults(at, child)
            if isinstance(child, CompositePodGroupTemplate):
                yield from _basic_template_faults(at, child)


def workload_update_faults(workload: Workload, old: Workload) -> Iterator[FieldError]:
    """All errors in an update: only `minCount` and `minGroupCount` may change."""
    spec, before = workload.ensured_spec, old.ensured_spec
    yield from meta.meta_update_faults(workload.meta, old.meta)
    yield from _cross_template_faults(spec)
    yield from _exactly_one_list_faults(spec)
    yield from immutable_faults("spec", spec, before, ("controller_ref",))
    yield from _template_list_update_faults("spec", spec, before)


def _cross_template_faults(spec: WorkloadSpec) -> Iterator[FieldError]:
    yield from _cross_list_duplicate_faults(spec)
    yield from _depth_faults(spec)
    yield from _mixed_priority_faults(spec)
    for path, template in _walk_composite_templates("spec", spec):
        if not template.pod_group_templates and not template.composite_pod_group_templates:
            text = "must have at least one child PodGroupTemplate or CompositePodGroupTemplate"
            yield faults.invalid(path, template.name or "", text)
    yield from _disruption_nesting_faults(spec)


def _walk_composite_templates(path: str, parent: Parent) -> Iterator[tuple[str, CompositePodGroupTemplate]]:
    """The composite templates below `parent` with their paths, parents first."""
    for index, template in enumerate(parent.composite_pod_group_templates or ()):
        at = f"{path}.compositePodGroupTemplates[{index}]"
        yield at, template
        yield from _walk_composite_templates(at, template)


def _cross_list_duplicate_faults(spec: WorkloadSpec) -> Iterator[FieldError]:
    """Return errors for template names that occur in more than one list of the Workload's tree."""
    taken = {template.name for template in spec.pod_group_templates or ()}
    return _nested_duplicate_name_faults("spec", spec, taken)


def _nested_duplicate_name_faults(path: str, parent: Parent, taken: set[str | None]) -> Iterator[FieldError]:
    if isinstance(parent, CompositePodGroupTemplate):
        yield from _reused_template_name_faults(
            f"{path}.podGroupTemplates", parent.pod_group_templates or (), taken
        )
    composites = parent.composite_pod_group_templates or ()
    yield from _reused_template_name_faults(f"{path}.compositePodGroupTemplates", composites, taken)
    for index, template in enumerate(composites):
        yield from _nested_duplicate_name_faults(
            f"{path}.compositePodGroupTemplates[{index}]", template, taken
        )


def _reused_template_name_faults(
    path: str, templates: Sequence[Template], taken: set[str | None]
) -> Iterator[FieldError]:
    """Return an error for each template name seen before, then add these names to the set `taken`."""
    yield from (
        faults.duplicate(f"{path}[{index}].name", template.name)
        for index, template in enumerate(templates)
        if template.name in taken
    )
    taken.update(template.name for template in templates)


def _depth_faults(spec: WorkloadSpec) -> Iterator[FieldError]:
    yield from (
        faults.invalid(
            f"spec.compositePodGroupTemplates[{index}]",
            template.name or "",
            f"maximum template hierarchy depth is {MAX_LEVELS}",
        )
        for index, template in enumerate(spec.composite_pod_group_templates or ())
        if _composite_tree_depth(template) >= MAX_LEVELS
    )


def _composite_tree_depth(template: CompositePodGroupTemplate) -> int:
    levels = [_composite_tree_depth(child) for child in template.composite_pod_group_templates or ()]
    return 1 + max(levels, default=0)


def _mixed_priority_faults(spec: WorkloadSpec) -> list[FieldError]:
    """Return an error unless all templates have the same priority and priorityClassName."""
    flat = {_priority_class_and_value(template) for template in spec.pod_group_templates or ()}
    if len(flat) > 1:
        return [faults.invalid("spec", None, "detected multiple priority configurations")]
    tree = set(flat)
    for _, template in _walk_composite_templates("spec", spec):
        tree.add(_priority_class_and_value(template))
        tree.update(_priority_class_and_value(child) for child in template.pod_group_templates or ())
    if len(tree) > 1:
        text = "all priority and priorityClassName values must be identical, detected multiple values"
        return [faults.invalid("spec", None, text)]
    return []


def _priority_class_and_value(template: Template) -> tuple[str, int | None]:
    return template.priority_class_name or "", template.priority


def _disruption_nesting_faults(spec: WorkloadSpec) -> Iterator[FieldError]:
    """Check that the children of a template with disruption mode `all` have it, too (KEP-6012)."""
    for path, template in _walk_composite_templates("spec", spec):
        if not is_mode_all(template.disruption_mode):
            continue
        for field, children in _child_templates_by_field(template):
            for index, child in enumerate(children):
                if not is_mode_all(child.disruption_mode):
                    at = f"{path}.{field}[{index}].disruptionMode"
                    text = "must be `all` when the disruptionMode of the parent template is `all`"
                    yield faults.invalid(at, "single", text)


def _exactly_one_list_faults(spec: WorkloadSpec) -> list[FieldError]:
    lists = (spec.pod_group_templates, spec.composite_pod_group_templates)
    given = [name for name, templates in zip(_LISTS, lists, strict=True) if templates]
    return faults.exactly_one_faults("spec", given, _LISTS)


def _controller_ref_faults(path: str, reference: TypedLocalObjectReference) -> list[FieldError]:
    errors: list[FieldError] = []
    if reference.api_group:
        errors += [
            faults.invalid(f"{path}.apiGroup", reference.api_group, text)
            for text in names.subdomain_errors(reference.api_group)
        ]
    for field, value in (("kind", reference.kind), ("name", reference.name)):
        if not value:
            errors.append(faults.required(f"{path}.{field}"))
        else:
            errors += [
                faults.invalid(f"{path}.{field}", value, text) for text in names.path_segment_errors(value)
            ]
    return errors


def _template_lists_faults(path: str, parent: Parent, version: ClusterVersion) -> Iterator[FieldError]:
    """The errors in the template lists of `parent`, and in all templates below."""
    for field, templates in _child_templates_by_field(parent):
        at = f"{path}.{field}"
        if len(templates) > MAX_TEMPLATES:
            yield faults.too_many(at, len(templates), MAX_TEMPLATES)
            continue
        yield from duplicate_name_faults(at, templates)
        for index, template in enumerate(templates):
            yield from _template_faults(f"{at}[{index}]", template, version)


def _child_templates_by_field(parent: Parent) -> list[tuple[str, Sequence[Template]]]:
    return [
        ("podGroupTemplates", parent.pod_group_templates or ()),
        ("compositePodGroupTemplates", parent.composite_pod_group_templates or ()),
    ]


def _template_faults(path: str, template: Template, version: ClusterVersion) -> Iterator[FieldError]:
    yield from required_dns_label_faults(f"{path}.name", template.name)
    yield from scheduling_policy_faults(f"{path}.schedulingPolicy", template.scheduling_policy)
    yield from topology_constraint_faults(f"{path}.schedulingConstraints", template.scheduling_constraints)
    if isinstance(template, PodGroupTemplate):
        yield from resource_claim_faults(f"{path}.resourceClaims", template.resource_claims)
    yield from disruption_mode_faults(f"{path}.disruptionMode", template.disruption_mode)
    yield from priority_faults(
        path, template.priority_class_name, template.priority, template.preemption_policy, version
    )
    if isinstance(template, CompositePodGroupTemplate):
        yield from _template_lists_faults(path, template, version)


def _template_list_update_faults(path: str, parent: Parent, old: Parent) -> Iterator[FieldError]:
    for (field, templates), (_, before) in zip(
        _child_templates_by_field(parent), _child_templates_by_field(old), strict=True
    ):
        at = f"{path}.{field}"
        if len(templates) > MAX_TEMPLATES:
            yield faults.too_many(at, len(templates), MAX_TEMPLATES)
        old_by_name = {template.name: template for template in before}
        added = [index for index, template in enumerate(templates) if template.name not in old_by_name]
        yield from (faults.forbidden(f"{at}[{index}]", "item may not be added") for index in added)
        if not {template.name for template in templates} >= set(old_by_name):
            yield faults.forbidden(at, "item may not be removed")
        elif not added:
            yield from duplicate_name_faults(at, templates)
            for index, template in enumerate(templates):
                yield from _template_update_faults(f"{at}[{index}]", template, old_by_name[template.name])


def _template_update_faults(path: str, template: Template, old: Template) -> Iterator[FieldError]:
    yield from policy_update_faults(
        f"{path}.schedulingPolicy", template.scheduling_policy, old.scheduling_policy
    )
    yield from immutable_faults(path, template, old, IMMUTABLE_AFTER_POLICY)
    if isinstance(template, CompositePodGroupTemplate):
        assert isinstance(old, CompositePodGroupTemplate)
        yield from _template_list_update_faults(path, template, old)
