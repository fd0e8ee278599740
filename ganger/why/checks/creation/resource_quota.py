"""A ResourceQuota refuses the Pods: it has too little left, or they do not set what it limits."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.counterfactuals.trials import minimal_subset
from ganger.domain.kube.phrase import Ref, join_first_few, join_phrases
from ganger.domain.kube.readable_amounts import gpus_first_key, round_up_to_quota_unit
from ganger.domain.kube.resources import to_quantity
from ganger.domain.kube.wording import first_few
from ganger.interpreting.creation.containers import Json, containers_of
from ganger.interpreting.creation.quotas import (
    POD_OBJECTS,
    QuotaDemand,
    base_resource_name,
    containers_missing_resources,
    count_pods_within_quota,
    hard_limits,
    parse_quota_amounts,
    total_quota_demand,
)
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import kubectl_patch
from ganger.interpreting.findings.edits import ChangeObject, DeleteObject
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy
from ganger.interpreting.findings.quota_shortage import QuotaHolder, QuotaRow, QuotaShortage, deciding_rows
from ganger.interpreting.findings.shortage import Horizon
from ganger.interpreting.workloads.creation.invalid_quantities import invalid_quantity_message
from ganger.interpreting.workloads.creation.missing_pods import MissingPods, spare_pod_count
from ganger.interpreting.workloads.creation.object_counts import exceeded_object_quotas
from ganger.interpreting.workloads.creation.refusals import CreationRefusal
from ganger.interpreting.workloads.jobs.ownership import ownership_index_for
from ganger.interpreting.workloads.read_kinds.policies import LIMIT_RANGE, RESOURCE_QUOTA
from ganger.why.case.case import Case
from ganger.why.checks.awaited.quota_users import with_quota_user_advice
from ganger.why.checks.creation.quota_usage import QuotaUse, missing_pod_quota_demands, usage_by_quota
from ganger.why.checks.creation.template_check import (
    CreationCheck,
    Objection,
    TemplateCheck,
    are_templates_readable,
    awaits_controller_retry_findings,
    creation_refused_finding,
    delete_policy_remedy,
    pods_to_create,
    resubmit_remedy,
)
lazy from ganger.why.case.job_edits import fewer_pods_remedy

_OBJECT_COUNT_PREFIXES: Final = ("count/", "services", "secrets", "configmaps")
QUOTA_EXCEEDED: Final = ("it would exceed a ResourceQuota",)
"""The cause, until `with_quota_rows` gives its figures."""


class QuotaGap(NamedTuple):
    """A shortage of one resource in a ResourceQuota: the hard limit, and the used and needed amounts."""

    quota: Ref
    name: str
    hard: int
    used: int
    needed: int
    refused: int = 0
    """The amount that earlier jobs of a change lack. They take a raise first."""

    def format_amount(self, amount: int) -> str:
        return to_quantity(base_resource_name(self.name), amount)

    @property
    def sufficient_limit(self) -> str:
        return self.format_amount(
            round_up_to_quota_unit(base_resource_name(self.name), self.used + self.refused + self.needed)
        )

    def as_row(self) -> QuotaRow:
        """Return the figures as a row without holders."""
        return QuotaRow(
            owner=(self.quota,),
            resource=self.name.removeprefix("requests."),
            counted_as=base_resource_name(self.name),
            needed=self.needed,
            is_additional=self.used > 0,
            room={Horizon.NOW: max(self.hard - self.used, 0), Horizon.IF_EMPTY: self.hard},
            limit=self.hard,
            used=self.used,
            rule=(f"the quota's spec.hard for {self.name}",),
        )


class QuotaExceededCheck(CreationCheck):
    """The Pods, volume claims or other objects that the job must still create would exceed a ResourceQuota.

    ganger applies the quota's scopes.
    """

    codes = (Code.CREATION_QUOTA_EXCEEDED,)
    reads = (RESOURCE_QUOTA,)

    def run(self, case: Case) -> Iterator[Finding]:
        readable = (
            each
            for each in case.objects(RESOURCE_QUOTA)
            if not invalid_quantity_message(RESOURCE_QUOTA, each)
        )
        quotas = {each["metadata"]["name"]: each for each in readable}
        refusal = self.reported_refusal(case)
        demands = missing_pod_quota_demands(case, quotas)
        excesses = exceeded_object_quotas((case.original or case).state, case.state, case.job, quotas)
        if of_parts := [QuotaGap(_quota_ref(case, each.quota), *each[1:]) for each in excesses]:
            yield _quota_exceeded_finding(
                case, None, demands, quotas, usage_by_quota(case, list(quotas.values())), refusal, of_parts
            )
            return
        # In a fork, the status of a quota lacks the Pods of the jobs that were submitted just before.
        is_fork = case.original is not None and case.original.forked_at is not None
        has_room = all(
            _quota_has_enough_left(quota, total_quota_demand(demands, name)) for name, quota in quotas.items()
        )
        if refusal is None and has_room and not is_fork:
            return  # without a look at the Pods of the namespace
        uses = usage_by_quota(case, list(quotas.values())) if quotas else {}
        if (count := _refused_pod_count(demands, quotas, uses)) > spare_pod_count(case.job):
            yield _quota_exceeded_finding(case, count, demands, quotas, uses, refusal)
        elif refusal is not None and refusal.name in quotas:
            # The template is not known, or a webhook adds to it. The Event reports what one Pod takes.
            each = {refusal.name: parse_quota_amounts(refusal.quota_quantities("requested"))}
            if case.original is not None:  # the Event is about the Pods of the real cluster
                demands = [*demands, *missing_pod_quota_demands(case.original, quotas)]
            is_larger = all(
                any(
                    amount > demand.each.get(refusal.name, {}).get(name, 0)
                    for name, amount in each[refusal.name].items()
                )
                for demand in demands
            )
            is_of_pods = any(
                name == POD_OBJECTS or not name.startswith(_OBJECT_COUNT_PREFIXES)
                for name in each[refusal.name]
            )
            demands = [QuotaDemand(max(sum(role.number for role in case.job.missing if is_of_pods), 1), each)]
            if (is_larger or pods_to_create(case).unreadable) and _refused_pod_count(demands, quotas, uses):
                yield _quota_exceeded_finding(case, None, demands, quotas, uses, refusal)
            else:
                yield from awaits_controller_retry_findings(case, refusal)
        elif (
            refusal is not None
            and case.has_read_kind(RESOURCE_QUOTA)
            and not case.get(RESOURCE_QUOTA, refusal.name)
        ):
            yield from awaits_controller_retry_findings(case, refusal)
        elif refusal is not None:
            yield _quota_finding_from_event(case, refusal)


def _quota_has_enough_left(quota: Json, needed: Counter[str]) -> bool:
    """Return True if the quota's status shows enough unused quota for the needed amounts."""
    used = parse_quota_amounts((quota.get("status") or {}).get("used"))
    return all(
        needed[name] <= max(hard - used.get(name, hard), 0) for name, hard in hard_limits(quota).items()
    )


def _refused_pod_count(
    demands: Sequence[QuotaDemand],
    quotas: Mapping[str, Json],
    uses: Mapping[str, QuotaUse],
    *,
    staying: bool = False,
) -> int:
    used = {name: use.total(staying=staying) for name, use in uses.items()}
    free = {q: {name: hard - used[q][name] for name, hard in hard_limits(quotas[q]).items()} for q in quotas}
    return sum(each.number for each in demands) - sum(count_pods_within_quota(demands, free))


def _quota_exceeded_finding(
    case: Case,
    count: int | None,
    demands: Sequence[QuotaDemand],
    quotas: Mapping[str, Json],
    uses: Mapping[str, QuotaUse],
    refusal: CreationRefusal | None,
    of_parts: Sequence[QuotaGap] = (),
) -> Finding:
    gaps = _quota_gaps(case, demands, quotas, uses, of_parts)
    users = _job_by_pod_key(case, uses)
    whole = {name: hard_limits(quota) for name, quota in quotas.items()}
    within_limits = sum(count_pods_within_quota(demands, whole))
    can_start_with_fewer = not case.job.needs_room_for_all or spare_pod_count(case.job) > 0
    has_several_pods = (case.job.wanted or 0) > 1
    runs_in_turn = can_start_with_fewer and has_several_pods and within_limits > 0 and not of_parts
    rows = [
        gap.as_row()
        if gap in of_parts
        else _row_of_pods(case, gap, uses[gap.quota.name], users, runs_in_turn=runs_in_turn)
        for gap in gaps
    ]
    agrees = None
    if refusal is not None and count is not None:
        agrees = any(
            gap.quota.name == refusal.name and gap.name in refusal.quota_quantities("limited") for gap in gaps
        )
    jobs = list(dict.fromkeys(job for row in rows for job in row.holders))

    def frees_enough_quota(ended: Collection[Ref]) -> bool:
        return all(row.fits_without(ended) for row in rows)

    objection = Objection(QUOTA_EXCEEDED, (raise_quotas_remedy(gaps),))
    finding = creation_refused_finding(
        case, Code.CREATION_QUOTA_EXCEEDED, count, [objection], refusal, agrees=agrees
    )
    finding = with_quota_rows(finding, rows, runs_in_turn=runs_in_turn)
    needs_all = case.job.needs_room_for_all and not case.job.bound
    finding = replace(finding, never=needs_all and any(gap.needed > gap.hard for gap in gaps))
    if finding.never and case.level and not of_parts:
        too_many = sum(each.number for each in demands) - within_limits
        finding = replace(
            finding, remedies=(*finding.remedies, *filter(None, [fewer_pods_remedy(case, by=too_many)]))
        )
    if of_parts or _refused_pod_count(demands, quotas, uses, staying=True) > spare_pod_count(case.job):
        if all(gap.name != POD_OBJECTS for gap in gaps):  # that also counts the Pods that have ended
            finding = with_quota_user_advice(case, finding, jobs, frees_enough_quota)
        can_wait = any(each.kind == Fix.WAIT_FOR_JOBS for each in finding.remedies)
        in_the_way = minimal_subset(jobs, frees_enough_quota) if case.level and not can_wait else ()
        return replace(finding, remedies=(*finding.remedies, *_remove_pods_remedies(in_the_way, users)))
    leaving = ("Pods that are being deleted will free enough quota",)
    return replace(finding, status=Effect.WAITS, clauses=(*finding.clauses, leaving), remedies=())


def with_quota_rows(refused: Finding, rows: Sequence[QuotaRow], *, runs_in_turn: bool = False) -> Finding:
    """Return a finding that leads with the figures of `rows`, and then says what cannot be created."""
    shortage = QuotaShortage(rows=deciding_rows(rows), runs_in_turn=runs_in_turn)
    return refused.with_shortage(shortage)


def _quota_gaps(
    case: Case,
    demands: Sequence[QuotaDemand],
    quotas: Mapping[str, Json],
    uses: Mapping[str, QuotaUse],
    of_parts: Sequence[QuotaGap],
) -> list[QuotaGap]:
    """Return each resource for which `demands` exceed a quota, the scarcest first."""
    gaps = list(of_parts)
    for quota, manifest in quotas.items():
        used, needed = uses[quota].total(), total_quota_demand(demands, quota)
        gaps += [
            QuotaGap(_quota_ref(case, quota), name, hard, used[name], needed[name])
            for name, hard in hard_limits(manifest).items()
            if needed[name] and used[name] + needed[name] > hard
        ]
    return sorted(gaps, key=lambda gap: gpus_first_key(base_resource_name(gap.name)))


def _quota_finding_from_event(case: Case, refusal: CreationRefusal) -> Finding:
    hard, used, requested = (
        parse_quota_amounts(refusal.quota_quantities(word)) for word in ("limited", "used", "requested")
    )
    quota = _quota_ref(case, refusal.name)
    names = sorted(hard, key=lambda name: gpus_first_key(base_resource_name(name)))
    gaps = (QuotaGap(quota, name, hard[name], used.get(name, 0), requested.get(name, 0)) for name in names)
    rows = [replace(gap.as_row(), is_minimum=True) for gap in gaps]  # the Event counts only one Pod
    remedy = Remedy(
        kind=Fix.RAISE_QUOTA, phrase=(f"raise {', '.join(hard)} of ", quota), subjects=(quota.subject,)
    )
    finding = creation_refused_finding(
        case, Code.CREATION_QUOTA_EXCEEDED, None, [Objection(("it would exceed ", quota), (remedy,))], refusal
    )
    if rows:
        finding = with_quota_rows(finding, rows)
    never = any(requested.get(name, 0) > hard[name] for name in hard)
    return replace(finding, never=never, is_unmodelled=not never)


def _quota_ref(case: Case, name: str) -> Ref:
    return Ref(RESOURCE_QUOTA.name, case.ref.namespace, name)


def _job_by_pod_key(case: Case, uses: Mapping[str, QuotaUse]) -> dict[str, Ref]:
    """Map the key of each Pod that a quota counts to its job, or to the Pod itself if it has no owner."""
    makers = case.makers
    node_of = ownership_index_for(case.state, makers, case.ref.namespace).node_of
    users = {
        pod.key: node.owner_chain[-1].ref if (node := node_of.get(pod.subject)) else Ref.parse(pod.subject)
        for use in uses.values()
        for pod, _ in use.pods
    }
    return users | {pod.key: case.ref for pod in case.job.pods}


def _usage_by_job(gap: QuotaGap, use: QuotaUse, users: Mapping[str, Ref]) -> Counter[Ref]:
    shares: Counter[Ref] = Counter()
    for pod, usage in use.pods:
        shares[users[pod.key]] += usage.get(gap.name, 0)
    return +shares


def _row_of_pods(
    case: Case, gap: QuotaGap, use: QuotaUse, users: Mapping[str, Ref], *, runs_in_turn: bool
) -> QuotaRow:
    """Return the row of a resource that Pods use, with their jobs as its holders."""
    row = gap.as_row()
    shares = _usage_by_job(gap, use, users)
    own = shares.pop(case.ref, 0)
    room = {Horizon.NOW: row.room[Horizon.NOW]}
    has_leaving_pods = own > 0 and any(pod.deletion or pod.terminal for pod in case.job.pods)
    if not (runs_in_turn or has_leaving_pods):
        room[Horizon.IF_EMPTY] = gap.hard - own
    order = sorted(shares, key=lambda job: (-shares[job], job))
    holders = {job: QuotaHolder(shares[job]) for job in order}
    return replace(row, own=own, is_additional=False, room=room, holders=holders, unread=use.unseen[gap.name])


def raise_quotas_remedy(gaps: Sequence[QuotaGap]) -> Remedy:
    """Return a remedy that raises every exceeded quota to the least round figure that is enough."""
    raised: dict[Ref, dict[str, str]] = {}
    for gap in gaps:
        raised.setdefault(gap.quota, {})[gap.name] = gap.sufficient_limit

    def edit_for_quota(quota: Ref) -> ChangeObject:
        return ChangeObject(
            quota.kind, quota.key, lambda manifest: manifest["spec"]["hard"].update(raised[quota])
        )

    steps = [(f"{gap.name} of ", gap.quota, f" to {raised[gap.quota][gap.name]}") for gap in gaps]
    only = gaps[0] if len(gaps) == 1 else None
    return Remedy(
        kind=Fix.RAISE_QUOTA,
        phrase=("raise ", *join_phrases(steps, " and ")),
        edits=tuple(map(edit_for_quota, raised)),
        subjects=tuple(quota.subject for quota in raised),
        before=only.format_amount(only.hard) if only else None,
        after=only.sufficient_limit if only else None,
        commands=tuple(kubectl_patch(quota, {"spec": {"hard": hard}}) for quota, hard in raised.items()),
    )


def _remove_pods_remedies(jobs: Sequence[Ref], users: Mapping[str, Ref]) -> Iterator[Remedy]:
    """Yield the remedy to remove the Pods of `jobs`, which would use their quota for ever."""
    if jobs:
        yield Remedy(
            kind=Fix.DELETE,
            phrase=("remove the Pods of ", *join_first_few((job,) for job in jobs)),
            edits=tuple(DeleteObject("Pod", key) for key, job in users.items() if job in jobs),
            subjects=tuple(job.subject for job in jobs),
        )


class QuotaRequiresResourcesCheck(TemplateCheck):
    """A ResourceQuota counts cpu or memory, but a container or init container lacks the request or limit."""

    codes = (Code.CREATION_QUOTA_NEEDS_RESOURCES,)
    reads = (RESOURCE_QUOTA, LIMIT_RANGE)

    def objections(self, case: Case, pods: MissingPods) -> Iterator[Objection]:
        if not case.has_read_kind(LIMIT_RANGE) and case.job.pods and self.reported_refusal(case) is None:
            return  # other Pods passed, so a LimitRange that was not read may well set the values
        for quota in case.objects(RESOURCE_QUOTA):
            if lacking := containers_missing_resources(pods.spec, quota):
                containers = first_few(dict.fromkeys(each for some in lacking.values() for each in some))
                yield _unset_resources_objection(
                    case, quota["metadata"]["name"], ", ".join(lacking), f"container {containers}"
                )

    def objection_from_event(self, case: Case, refusal: CreationRefusal) -> Objection | None:
        in_template = {
            each.get("name") for pods in pods_to_create(case).pods for each in containers_of(pods.spec)
        }
        added = [
            name
            for name in refusal.words.get("containers", "").split(",")
            if name and name not in in_template
        ]
        is_judged = are_templates_readable(case) and not added
        if case.has_read_kind(RESOURCE_QUOTA) and (is_judged or not case.get(RESOURCE_QUOTA, refusal.name)):
            return None
        who = (
            f"container {first_few(added)}, which is added to the Pod,"
            if added and in_template
            else "a container"
        )
        return _unset_resources_objection(case, refusal.name, refusal.words["what"], who)


def _unset_resources_objection(case: Case, name: str, what: str, who: str) -> Objection:
    quota = Ref(RESOURCE_QUOTA.name, case.ref.namespace, name)
    cause = (quota, f" requires each container to set {what}, but {who} does not")
    remedies = [resubmit_remedy(case, f"with {what} in each container")]
    if case.get(RESOURCE_QUOTA, name) is not None:
        remedies.append(delete_policy_remedy(quota))
    return Objection(cause, tuple(remedies), name)
