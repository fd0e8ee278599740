"""The declaration of a kind of job, and what it reads from a job. The rest of ganger knows no such kind."""

import enum
import re
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from ganger.domain.errors import FieldError
from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.interpreting.findings.commands import Command
from ganger.interpreting.findings.finding import Quoted
from ganger.interpreting.workloads.failed_conditions import FailedCondition, failed_conditions_of
from ganger.interpreting.workloads.jobs.operators import OPERATORS, OperatorSignature
from ganger.interpreting.workloads.trimming.declaration import ReadKind

UNKNOWN_CONTROLLER: Final = "its controller"

WORKLOAD_NAME: Final = "scheduling.k8s.io/workload-name"
GROUP_TEMPLATE: Final = "scheduling.k8s.io/group-template-name"
JOINING_ANNOTATIONS: Final = (WORKLOAD_NAME, GROUP_TEMPLATE)
"""The annotations of a Job whose PodGroup is made from another's Workload, and not from `spec.scheduling`."""

FieldPath = tuple[str | int, ...]
"""The path of a field of an object: `("spec", "template")`."""


class ExclusivePlacement(NamedTuple):
    """The rule that each unit of Pods, such as a JobSet's Job, gets a topology domain to itself.

    The Pods of a unit share a value of `label`, and `size` of them have this role. `begun` lists the existing
    units with their counts of missing Pods. New units get label values with the prefix `family`. With a
    `priority_label`, only units of the same priority exclude each other, but in all namespaces.
    """

    topology: str
    label: str
    unit: str
    size: int
    family: str
    priority_label: str = ""
    begun: tuple[tuple[str, int], ...] = ()


class PodNaming(NamedTuple):
    """The patterns for the names and the label values that a controller gives to the Pods of a role.

    `{unit}` stands for the number of a set of `size` Pods, such as a Job of a JobSet. `{index}` stands for a
    Pod's index in its set, starting at `first`. With a `size` of 0, there is only one set.
    """

    name: str
    labels: tuple[tuple[str, str], ...] = ()
    size: int = 0
    first: int = 0

    def fill_pattern(self, pattern: str, number: int) -> str:
        """Return the value of a pattern for one Pod of the role. The first Pod has the number 0."""
        unit, index = divmod(number, self.size) if self.size else (0, number)
        return pattern.replace("{unit}", str(unit)).replace("{index}", str(self.first + index))

    def owner_name(self, number: int) -> str:
        """Return the name of the Job or StatefulSet of the Pod with this number."""
        return self.fill_pattern(self.name, number).rpartition("-")[0]


class OwnerKind(NamedTuple):
    """The kind of the object that directly owns a Pod."""

    api_version: str
    name: str


JOB_OWNER: Final = OwnerKind("batch/v1", "Job")
STATEFUL_SET_OWNER: Final = OwnerKind("apps/v1", "StatefulSet")


class PodRole(NamedTuple):
    """A set of a job's Pods that share one PodTemplateSpec, such as its workers.

    `path` leads to the template in the object of the job, and is empty if its controller composes it.
    `marks` are the labels that distinguish its Pods from those of other roles. The template has them, too.
    Without `naming`, its Pods are called `JOB-ROLE-INDEX`, or `JOB-INDEX` for the role `main`.
    Without `owner`, the job itself owns them. `kept_volumes` come from volumeClaimTemplates: the template
    has them as ephemeral volumes, but each Pod names the claim `VOLUME-POD`, which outlives it.
    """

    name: str
    number: int
    template: Mapping[str, Any] | None
    path: FieldPath = ()
    marks: tuple[tuple[str, str], ...] = ()
    domains: ExclusivePlacement | None = None
    naming: PodNaming | None = None
    owner: OwnerKind | None = None
    kept_volumes: tuple[str, ...] = ()


class CreationOrder(NamedTuple):
    """A controller's rule that creates the Pods of some roles (`later`) only when others are ready.

    With `needs_only_node`, the other Pods only have to be bound. With `needs_end`, some have to succeed.
    `way_out` says how to turn the rule off. `creator` is the role whose Pod creates the later Pods, if the
    controller does not.
    """

    rule: str
    later: tuple[str, ...]
    way_out: str = ""
    needs_only_node: bool = False
    needs_end: bool = False
    creator: str = ""


class GroupRequest(NamedTuple):
    """A job's request for a PodGroup of Kubernetes, which the Pods of `roles` join.

    - `name`: the name of its template in the Workload.
    - `min_count`: the minimum of a gang; None if it needs all its Pods, except those of the roles `later`.
    - `terms`: the other fields of the group's spec, such as `schedulingConstraints`.
    - `unit_label`: if set, the Pods get one group for each value of this label, such as a replica's index.
    - `path`: where the job has the request; empty if another object has it.
    - `minimum_at`: the field of the job that lowers the minimum by as much as it is lowered itself, if any.
    - `workload`: the name of another's Workload that has the template.
    - `is_of_owned_job`: whether the Job controller makes the group, for a Job that has an owner.
    """

    name: str
    roles: tuple[str, ...]
    is_gang: bool
    min_count: int | None
    terms: Mapping[str, Any]
    later: tuple[str, ...] = ()
    unit_label: str = ""
    path: FieldPath = ()
    minimum_at: FieldPath = ()
    workload: str = ""
    is_of_owned_job: bool = False


class JoinedWorkload(NamedTuple):
    """The Workload and the template that a Job names, and the kind and name of the Job's controller."""

    workload: str
    template: str
    owner: tuple[str, str] | None
    exists: bool = False


class OperatorProgress(enum.Enum):
    """The progress of a job that has not ended, by its own status."""

    WAITS = enum.auto()
    """It does not go on now, whatever its Pods do."""
    WAITS_FOR_READY = enum.auto()
    """Its work begins only when its Pods are ready."""
    UNREADY = enum.auto()
    """Its Pods may run, but it does not serve yet."""
    RUNS = enum.auto()


class OperatorStatus(NamedTuple):
    """The progress that an operator reports in a job's status.

    `meaning` explains the report, and `said` quotes it. `awaited` is another job that this job waits for.
    `is_fault` marks a problem that waiting does not solve. If `meaning` says that the job waits for ready
    Pods, `once_ready` takes its place when they are ready.
    """

    progress: OperatorProgress
    meaning: str
    said: Quoted | None = None
    awaited: Ref | None = None
    is_fault: bool = False
    once_ready: str = ""


class RollingUpdateLimits(NamedTuple):
    """The number of replicas, and how many of them may be unavailable during a rolling update."""

    replicas: int
    unavailable: int


class LifecyclePolicy(NamedTuple):
    """What Volcano does with a Job after an `event`, or after a Pod has failed with an `exit_code`."""

    action: str
    event: str = ""
    exit_code: int = 0


class JobFacts(NamedTuple):
    """A job's Pod roles, minimum and status, parsed from its object, in one form for all kinds.

    - `roles`: the Pods that the job wants now, or would want if it were not suspended.
    - `minimum`: how many Pods are enough to start; None for all. `minimum_at` is the path of the field that
      sets it, if a user can lower that field alone.
    - `suspended`: the path of the field that suspends the job, if that field is set.
    - `zero`: the path of a field whose value 0 leaves the job without Pods.
    - `succeeded`, `failed`: the job's final condition. `resume` is a command that undoes `failed`.
    - `deadline`: when the job's controller ends it, in microseconds.
    - `manager`: the controller that the job names in place of the usual controller.
    - `operator_status`: what the operator reports. It takes precedence over the status of the Pods.
    - `restarts`: whether the job creates a failed part again.
    - `makes`: how many objects of each kind of job it needs for its Pods, by `ReadKind.name`.
    - `made_objects`: the custom resources that its controller will create, if they may be refused.
    - `is_autoscaled`: whether an autoscaler chooses the job's size, and not its user.
    - `locks`: the locks that the job has, as the messages of waiting jobs name them.
    - `blocked`: the condition by which its controller makes no Pod until its scheduling objects are right.
    - `pods_need_each_other`: whether its Pods work only together, even without a gang; None if unknown.
    - `enough_to_work`: how many running Pods may do work without the others; None if it needs all.
    - `revision`: the label controller-revision-hash that each new Pod gets; empty if that is not known.
    - `absent`: an object without which it gets no Pods, and which is known not to exist.
    - `unchecked`: a clause for each part of the job that will make Pods, and that `roles` lack.
    - `unchecked_paths`: the fields that are set in the job, and that ganger does not evaluate.
    - `failed_pods`: how many failed Pods its status counts, if its controller backs off for them.
    - `evictions_survived`: with more evicted Pods, the job fails for good; None if no such limit is known.
    - `safe_evictions`: so many evicted Pods are known to be replaced without failing the job.
    - `assumed`: a sentence for each value that the job lacks, and that ganger has guessed.
    - `affinity_annotation`: its annotation from which a webhook makes a pod affinity that `roles` lack.
    - `adds_ports`: whether its operator adds container ports, which `hostNetwork` turns into host ports.
    - `ending_policies`: the policies whose action leads to the phase in `failed`.
    - `used_retries`: the number of its restarts, if it has failed because they reached their limit.
    - `may_be_unread_gang`: whether a field that ganger does not read may make it a gang, with any minimum.
    - `groups`: the PodGroups of Kubernetes that it asks for.
    - `joins`: another's Workload that it asks to join. After `facts_in_cluster`, it is set only if the
      job cannot join that Workload.
    - `other_gang`: what asks for a gang that is not among `groups`, such as a field for Volcano.
    """

    roles: tuple[PodRole, ...]
    minimum: int | None = None
    suspended: FieldPath = ()
    succeeded: Quoted | None = None
    failed: Quoted | None = None
    zero: FieldPath = ()
    deadline: int | None = None
    manager: str = ""
    order: CreationOrder | None = None
    minimum_at: FieldPath = ()
    operator_status: OperatorStatus | None = None
    resume: Command | None = None
    restarts: bool = False
    makes: Mapping[str, int] = {}
    is_autoscaled: bool = False
    rolling: RollingUpdateLimits | None = None
    locks: tuple[str, ...] = ()
    unchecked: tuple[str, ...] = ()
    unchecked_paths: tuple[str, ...] = ()
    blocked: Quoted | None = None
    pods_need_each_other: bool | None = True
    enough_to_work: int | None = None
    revision: str = ""
    failed_pods: int = 0
    evictions_survived: int | None = None
    assumed: tuple[str, ...] = ()
    absent: Ref | None = None
    affinity_annotation: str = ""
    adds_ports: bool = False
    ending_policies: tuple[LifecyclePolicy, ...] = ()
    used_retries: int = 0
    may_be_unread_gang: bool = False
    groups: tuple[GroupRequest, ...] = ()
    joins: JoinedWorkload | None = None
    other_gang: str = ""
    safe_evictions: int = 0
    made_objects: tuple[Mapping[str, Any], ...] = ()

    def reports_progress(self, *progress: OperatorProgress) -> bool:
        return (
            self.operator_status is not None
            and self.operator_status.progress in progress
            and not self.has_ended
        )

    @property
    def excess_minimum_clauses(self) -> tuple[str, ...]:
        """A warning if the job's minimum exceeds its total number of Pods; else empty."""
        number, least = sum(role.number for role in self.roles), self.minimum or 0
        clause = (
            f"its minimum is {least} Pods, but it has only {number}, so it may be rejected or wait forever"
        )
        return (clause,) if least > number else ()

    def fails_by_eviction_of(self, pods: int) -> bool:
        return self.evictions_survived is not None and pods > self.evictions_survived and not self.has_ended

    @property
    def has_ended(self) -> bool:
        return self.succeeded is not None or self.failed is not None


class JobPart(NamedTuple):
    """One object of a job, such as a JobSet or one of its Jobs.

    `manifest` is None if the object is known only from owner references or Events. `facts` is None if it was
    not read or could not be parsed. `problem` says why, or else why the facts may be wrong.
    `fault` has the wrong field, if that is the problem.
    """

    ref: Ref
    uid: str
    reader: JobReader | None = None
    manifest: Mapping[str, Any] | None = None
    facts: JobFacts | None = None
    problem: str = ""
    fault: FieldError | None = None

    @property
    def declared(self) -> ReadKind | None:
        return None if self.reader is None else self.reader.declared

    @property
    def failed_conditions(self) -> list[FailedCondition]:
        failed = failed_conditions_of(self.manifest, self.reader.controller if self.reader else "")
        return [each for each in failed if not self.is_routine(each.said)]

    @property
    def reported_faults(self) -> list[Quoted]:
        """The conditions such as `ReplicaFailure`, unless the object has ended."""
        has_ended = self.facts is not None and self.facts.has_ended
        return [] if has_ended else [each.said for each in self.failed_conditions if each.is_fault]

    def is_routine(self, said: Quoted) -> bool:
        """Whether a Warning Event or a failed condition is ordinary for the object's kind."""
        routine = self.reader and self.reader.routine_warning
        return bool(routine and routine.match(f"{said.reason} {said.message}"))

    @property
    def violates_job_kind(self) -> bool:
        """Whether the object's manifest does not match the JobKind that a user has declared for it."""
        return bool(self.reader and self.reader.is_of_user and self.manifest and self.facts is None)


class JobChild(NamedTuple):
    """A child object of a job, with its Pods and those that it lacks (None if that is unknown)."""

    part: JobPart
    pods: Sequence[Pod]
    missing: Sequence[PodRole] | None


class JobReader(ABC):
    """Declares one kind of job, and reads its objects. `controller` is the program that makes their Pods."""

    declared: ReadKind
    controller: str

    named_kinds: tuple[ReadKind, ...] = ()
    """The kinds of the objects that a job names, and that `with_referenced_objects` reads."""

    name_label: str = ""
    """The label by which Pods name such a job, which need not own them directly."""

    labelled_child: str = ""
    """The kind of its children whose Pods have `name_label`. So the job is found if they were not read."""

    child_names: tuple[tuple[str, str], ...] = ()
    """Kinds of its children, each with a pattern for their names, whose first group is the job's name."""

    managers: tuple[str, ...] = ()
    """The values of `managedBy` that name its usual controller."""

    public_labels: tuple[str, ...] = ()
    """Further labels that its controller sets on Pods, and that answers rely on."""

    uid_labels: tuple[str, ...] = ()
    """The labels of its Pods whose value is the job's uid."""

    unpredicted_labels: tuple[str, ...] | None = None
    """The labels that its controller sets on Pods, and that ganger does not. None: there may be any."""

    is_service: bool = False
    """Whether it runs Pods for as long as it exists, and so may have had others before."""

    repeats: bool = False
    """Whether each of its children is a run of its own."""

    has_general_status: bool = False
    """Whether its status is read by the conventions of Kubernetes alone, so that its Events may add more."""

    is_of_user: bool = False
    """Whether a user has declared the kind. If a job does not match, the declaration may be wrong."""

    is_managed_by_kueue: bool = False
    """Whether Kueue manages this kind in its default configuration."""

    returns_quota_early: bool = False
    """Whether Kueue frees the quota of each of its Pods that has succeeded, before the job ends."""

    replaces_succeeded: bool = False
    """Whether its controller makes a new Pod for one that has succeeded."""

    ends: bool | None = None
    """Whether such a job ends by itself, whatever the restartPolicy of its Pods says.

    None: its Pods decide.
    """

    can_be_queued: bool = True
    """Whether its suspension stops all of it, so that Kueue can gate it that way."""

    rolls_out: bool = False
    """Whether its controller replaces the Pods that run when its template changes."""

    has_fixed_template: bool = False
    """Whether its template stays as it is while it has Pods, so that no Pod can be outdated."""

    replaces_deleted_pods: bool = False
    """Whether its controller is known to make a deleted Pod again. Spark's fails the job instead."""

    keeps_its_size: bool = False
    """Whether a change of its number of Pods is refused or ignored, once it is submitted."""

    retries_on_change: bool = False
    """Whether its controller waits up to 1000 s after a refusal, unless the job is changed in any way."""

    preserves_unknown_fields: bool = False
    """Whether its CRD takes any field in a Pod template."""

    makes_first: str = ""
    """The kind of group without which its controller makes no Pod."""

    routine_warning: re.Pattern[str] | None = None
    """Matches `REASON MESSAGE` of an Event or a condition that is harmless, or repeats another object."""

    in_the_way: str = ""
    """The objects that its user must delete before a change of its template starts it."""

    @abstractmethod
    def parse_job(self, manifest: Mapping[str, Any]) -> JobFacts:
        """Parse a job's manifest. Raise ValueError that names the field if the manifest is invalid."""

    @property
    def unredacted_keys(self) -> tuple[str, ...]:
        """The keys of labels and annotations, and the names of controllers, that redaction preserves."""
        return (self.name_label, *self.public_labels, *self.managers, *self.declared.annotations)

    def operator_signature(self, manifest: Mapping[str, Any] | None) -> OperatorSignature | None:
        """Return the pattern for finding the operator's Deployment; None if built-in or unknown."""
        if self.controller == UNKNOWN_CONTROLLER or "." not in self.declared.kind.group:
            return None
        return OPERATORS.get(self.controller) or OperatorSignature(re.escape(self.controller))

    def possible_mistakes(self, manifest: Mapping[str, Any]) -> Iterable[str]:
        """Return a clause for each rule of the operator that a job, as its user wrote it, seems to break."""
        return ()

    def kueue_webhook_errors(self, manifest: Mapping[str, Any], queue: str) -> Iterable[FieldError]:
        """Return the errors with which Kueue's webhook would reject the job. `queue` may be empty."""
        return ()

    def with_referenced_objects(self, manifest: Mapping[str, Any], state: State) -> Mapping[str, Any]:
        """Add the objects that a childless job refers to, such as its runtime, to its manifest."""
        return manifest

    def with_given_objects(
        self, manifest: Mapping[str, Any], given: Iterable[Mapping[str, Any]]
    ) -> Mapping[str, Any]:
        """Do as `with_referenced_objects`, with the manifests of the `named_kinds` that a user has given."""
        return manifest

    def current_children(self, children: Sequence[JobChild]) -> Sequence[JobChild]:
        """Return the job's current child objects, without leftovers of earlier runs or revisions."""
        return children

    def stray_pods(self, name: str, pods: Sequence[Pod]) -> Sequence[Pod]:
        """Return the Pods that the controller of the job `name` has created by mistake. They fill no role."""
        return ()

    def roles_for_quota(self, manifest: Mapping[str, Any], facts: JobFacts) -> Sequence[PodRole]:
        """Return the Pod roles that a queue reserves quota for, including Pods that are created later."""
        return facts.roles

    def missing_pods(
        self, manifest: Mapping[str, Any], facts: JobFacts, pods: Sequence[Pod], children: Sequence[JobChild]
    ) -> Sequence[PodRole] | None:
        """Return an unfinished job's roles, each with its number of missing Pods; None if unknown.

        `pods` include the Pods of the child objects. Raise ValueError if the manifest is invalid.
        """
        done = () if self.replaces_succeeded else (pod for pod in pods if pod.phase == "Succeeded")
        return unfilled_roles(facts.roles, [*filter(is_active, pods), *done])


def is_active(pod: Pod) -> bool:
    """Whether a Pod has not ended and is not being deleted. Source: Kubernetes 1.34, IsPodActive."""
    return not pod.terminal and pod.deletion is None


def unfilled_roles(roles: Sequence[PodRole], pods: Sequence[Pod]) -> list[PodRole]:
    """Subtract existing Pods from each role's count. A Pod of unknown role fills the first vacancy."""
    taken = Counter(role_index(roles, pod) for pod in pods)
    left = []
    for index, role in enumerate(roles):
        free = max(0, role.number - taken[index])
        others = min(free, taken[None])
        taken[None] -= others
        left.append(role._replace(number=free - others))
    return left


def role_index(roles: Sequence[PodRole], pod: Pod) -> int | None:
    """Return the index of a Pod's role, matched by its labels or else by its name; None if none matches."""
    if len(roles) == 1:
        return 0
    labels = set(pod.labels)
    for index, role in enumerate(roles):
        if role.marks and labels.issuperset(role.marks):
            return index
    places = {index: f"{pod.name}-".rfind(f"-{role.name.lower()}-") for index, role in enumerate(roles)}
    return max((index for index in places if places[index] >= 0), key=places.__getitem__, default=None)
