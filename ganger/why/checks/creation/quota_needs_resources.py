"""A ResourceQuota limits cpu or memory, and a container does not state them."""

from collections.abc import Iterator

from ganger.domain.creation.containers import containers_of
from ganger.domain.creation.quotas import unspecified
from ganger.domain.findings.codes import Code
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.wording import named
from ganger.domain.workloads.creation.missing_pods import MissingPods
from ganger.domain.workloads.creation.refusals import CreationRefusal
from ganger.domain.workloads.read_kinds.policies import (
    LIMIT_RANGE,
    RESOURCE_QUOTA,
)
from ganger.why.case.case import Case
from ganger.why.checks.creation.template_check import (
    Objection,
    TemplateCheck,
    deletion,
    knows_templates,
    resubmit,
    to_create,
)


class QuotaNeedsResources(TemplateCheck):
    codes = (Code.CREATION_QUOTA_NEEDS_RESOURCES,)
    reads = (RESOURCE_QUOTA, LIMIT_RANGE)

    def objections(self, case: Case, pods: MissingPods) -> Iterator[Objection]:
        if not case.has_read(LIMIT_RANGE) and case.job.pods and self.refusal(case) is None:
            return  # other Pods passed, so a LimitRange that was not read may well set the values
        for quota in case.objects(RESOURCE_QUOTA):
            if lacking := unspecified(pods.spec, quota):
                containers = named(dict.fromkeys(each for some in lacking.values() for each in some))
                yield _objection(
                    case, quota["metadata"]["name"], ", ".join(lacking), f"container {containers}"
                )

    def reported(self, case: Case, refusal: CreationRefusal) -> Objection | None:
        known = {each.get("name") for pods in to_create(case).pods for each in containers_of(pods.spec)}
        added = [
            name for name in refusal.words.get("containers", "").split(",") if name and name not in known
        ]
        is_judged = knows_templates(case) and not added
        if case.has_read(RESOURCE_QUOTA) and (is_judged or not case.get(RESOURCE_QUOTA, refusal.name)):
            return None
        who = f"container {named(added)}, which is added to the Pod," if added and known else "a container"
        return _objection(case, refusal.name, refusal.words["what"], who)


def _objection(case: Case, name: str, what: str, who: str) -> Objection:
    quota = Ref(RESOURCE_QUOTA.name, case.ref.namespace, name)
    clauses = ((quota, f" counts {what}, so each container must set it"), (f"{who} does not",))
    remedies = [resubmit(case, f"with {what} in each container")]
    if case.get(RESOURCE_QUOTA, name) is not None:
        remedies.append(deletion(quota))
    return Objection(clauses, tuple(remedies), name)
