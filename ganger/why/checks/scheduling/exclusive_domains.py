"""Words for a Pod that an operator keeps in one domain with its unit, and apart from other units.

Its affinity names a hash that its user has never seen.
"""

from msgspec.structs import replace

from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Finding, Remedy
from ganger.domain.findings.phrase import Ref, few_of
from ganger.domain.state.objects import Pod
from ganger.domain.workloads.jobs.reader import OwnDomains
from ganger.why.case.case import Case


def with_domains(case: Case, pod: Pod, finding: Finding) -> Finding:
    """The `finding` that `pod` is refused, with what the rule of its operator adds."""
    if (found := _rule_of(case, pod)) is None:
        return finding
    rule, own = found
    nodes = case.state.nodes
    domain_of = {
        name: labels[rule.topology]
        for name in nodes.names()
        if rule.topology in (labels := nodes.facts(name).labels)
    }
    needs = (f"each {rule.unit} needs a {rule.topology} of its own (exclusive-topology)",)
    if not domain_of:
        return replace(finding, clauses=(needs, (f"no node has the label {rule.topology}",)))
    holders: dict[str, Pod] = {}
    for other in case.state.pods.values():
        labels = dict(other.labels)
        if other.terminal or (domain := domain_of.get(other.node or "")) is None or rule.label not in labels:
            continue
        if labels[rule.label] == own[rule.label]:
            near = (
                f"it must run in the same {rule.topology} as ",
                Ref.of(other.subject),
                " (exclusive-topology)",
            )
            return replace(finding, clauses=(*finding.clauses, near))
        if rule.priority_label:
            excludes = labels.get(rule.priority_label) == own.get(rule.priority_label)
        else:
            excludes = other.key.startswith(f"{case.ref.namespace}/")
        if excludes:
            holders.setdefault(domain, other)
    if finding.code != Code.SCHEDULING_AFFINITY or len(holders) < len(set(domain_of.values())):
        return finding
    taken = few_of((Ref.of(holders[domain].subject),) for domain in sorted(holders))
    more = Remedy(kind="addNodes", phrase=(f"add nodes with a new value of the label {rule.topology}",))
    return replace(
        finding, clauses=(needs, (f"each {rule.topology} is taken: by ", *taken)), remedies=(more,)
    )


def _rule_of(case: Case, pod: Pod) -> tuple[OwnDomains, dict[str, str]] | None:
    """With the labels of `pod`."""
    labels = dict(pod.labels)
    for role in (role for part in case.job.parts if part.facts for role in part.facts.roles):
        if role.domains and role.domains.label in labels and set(role.marks) <= labels.items():
            return role.domains, labels
    return None
