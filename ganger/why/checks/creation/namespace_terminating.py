"""The namespace of a job is being deleted. No Event says so: it cannot be created there either."""

from collections.abc import Iterator

from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.kinds import NAMESPACE
from ganger.domain.workloads.creation.missing_pods import MissingPods
from ganger.why.case.case import Case
from ganger.why.checks.creation.template_check import Objection, TemplateCheck, resubmit


class NamespaceTerminating(TemplateCheck):
    codes = ("creation.namespaceTerminating",)

    def objections(self, case: Case, pods: MissingPods) -> Iterator[Objection]:
        record = case.state.other_objects.get(NAMESPACE.name, {}).get(case.ref.namespace)
        if record is None:
            return
        metadata = case.manifests_at([record.manifest])[record.manifest]["metadata"]
        if record.deletion is not None or metadata.get("deletionTimestamp"):
            clause = (Ref(NAMESPACE.name, "", record.key), " is being deleted, and takes no new objects")
            yield Objection((clause,), (resubmit(case, "in another namespace"),))
