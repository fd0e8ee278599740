"""A Pod waits for its ComputeDomain, by which NVIDIA's DRA driver connects the GPUs of several nodes.

The driver labels the Pod's node with the domain's uid, and fails to prepare the claim until the domain's
daemon there is ready. The daemons and the claim template have that label too, and a node is in one domain
at a time. A log has neither the ComputeDomain nor the claim's opaque configuration, so the label is the link.
Source: k8s-dra-driver-gpu, cmd/compute-domain-kubelet-plugin/computedomain.go.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from ganger.domain.kube.kinds import RESOURCE_CLAIM_TEMPLATE
from ganger.domain.kube.phrase import Private, Ref
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.interpreting.findings.commands import Command, kubectl, kubectl_on_object
from ganger.interpreting.findings.finding import Fix, Quoted, Remedy
from ganger.interpreting.findings.remedy_kinds import RemedyKind
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.why.case.case import Case
from ganger.why.checks.common.node_health import is_daemon_set_pod
from ganger.why.checks.common.operators import kubectl_logs_command
from ganger.why.checks.started import failing_containers

_LABEL: Final = "resource.nvidia.com/computeDomain"
_NOT_READY: Final = ("ComputeDomain not Ready", "not ready in ComputeDomain", "failed in ComputeDomain")


def waits_for_compute_domain(event: Quoted) -> bool:
    return any(words in event.message for words in _NOT_READY)


def diagnose_domain_daemon(case: Case, pod: Pod) -> tuple[str, Remedy]:
    """Return the state of the daemon on the node of `pod`, and the next step.

    The text does not name the daemon, so that the Pods on many nodes share one finding.
    """
    daemon = _find_daemon(case, pod)
    if daemon is None:
        return "ganger found no daemon of that domain on the same node", _list_daemons_remedy()
    ref = Ref.parse(daemon.subject)
    failing = failing_containers(case, daemon)
    if any(each.failure or each.before for each in failing):
        remedy = _daemon_remedy(Fix.READ_LOGS, "read the log of", ref, kubectl_logs_command(ref))
        return "the daemon of that domain is crashing on the same node", remedy
    if failing or daemon.phase != "Running":
        remedy = _daemon_remedy(
            Fix.CHECK_POD, "find out what is blocking", ref, kubectl_on_object("describe", ref)
        )
        return "the daemon of that domain has not started on the same node", remedy
    return (
        "the daemon of that domain is running on the same node, but may not be ready",
        _list_daemons_remedy(),
    )


def _daemon_remedy(kind: RemedyKind, step: str, daemon: Ref, command: Command) -> Remedy:
    phrase = (Private(daemon, "", "ask your administrator to "), f"{step} the daemon, ", daemon)
    return Remedy(kind=kind, phrase=phrase, subjects=(daemon.subject,), commands=(command,))


def _list_daemons_remedy() -> Remedy:
    return Remedy(
        kind=Fix.CHECK_POD,
        phrase=("check that the ComputeDomain has a ready daemon on each of its nodes",),
        commands=(kubectl("get", "pods", "-A", "-l", _LABEL, "-o", "wide"),),
    )


def _find_daemon(case: Case, pod: Pod) -> Pod | None:
    """Return the only daemon on the Pod's node that can belong to its domain; None without such a daemon."""
    domain = next(_domain_uids(case, pod), None)
    daemons = [
        each
        for each in _labelled_pods_by_node(case.state).get(pod.node or "", ())
        if (domain is None or (_LABEL, domain) in each.labels) and is_daemon_set_pod(case, each)
    ]
    return daemons[0] if len(daemons) == 1 else None


def _domain_uids(case: Case, pod: Pod) -> Iterator[str]:
    """Yield the domains by the labels of the Pod's claim templates, and then by the label of its node."""
    state = case.state
    templates = state.other_objects.get(RESOURCE_CLAIM_TEMPLATE.name, {})
    keys = (f"{pod.namespace}/{entry.template}" for entry in state.claimant_of(pod).entries)
    positions = [templates[key].manifest for key in keys if key in templates]
    if node := state.node_records.get(pod.node or ""):
        positions.append(node.manifest)
    manifests = case.manifests_at(positions)
    for position in positions:
        labels = manifests[position]["metadata"].get("labels") or {}
        if _LABEL in labels:
            yield labels[_LABEL]


@once_per_state
def _labelled_pods_by_node(state: State) -> Mapping[str, Sequence[Pod]]:
    pods = defaultdict(list)
    for pod in state.pods.values():
        if pod.node and pod.deletion is None and not pod.terminal and _LABEL in dict(pod.labels):
            pods[pod.node].append(pod)
    return pods
