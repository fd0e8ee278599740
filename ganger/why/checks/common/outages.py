"""Finds out whether a program that jobs need is down, and why.

That needs proof: each replica of each installation has a lasting cause. A program of which nothing was read
may run outside the cluster, or in a namespace that was not read.
"""

import re
from typing import Final, NamedTuple

from ganger.domain.kube.phrase import Phrase, Ref
from ganger.interpreting.findings.commands import kubectl_on_object
from ganger.interpreting.findings.finding import Fix, Remedy, Stage
from ganger.interpreting.workloads.jobs.operators import OperatorSignature
from ganger.why.case.case import Case
from ganger.why.checks.common.in_the_way import Obstacle, diagnose_obstacle
from ganger.why.checks.common.installations import Installation, installations_in, were_all_pods_read
from ganger.why.checks.started import is_pod_running

_SYSTEM_NAMESPACE: Final = re.compile(r"system|kueue|volcano|\bkai\b|run-?ai")
_OWN_NAME: Final = re.compile(
    r"(?:kueue-controller-manager|volcano-(?:scheduler|controllers?)|kai-scheduler(?:-default)?)"
    r"(?:-\w{1,10}-\w{1,5})?$"
)
"""The names that no other program has, of a Deployment or of its Pod. `binder` is not among them."""


class Outage(NamedTuple):
    """The Pod or Deployment `ref` does not work. `state` says how, as in `is scaled to zero`.

    `because` continues that sentence with its own cause, for readers who may see `ref`. `may_pass` means that
    it needs capacity, which other jobs may give back.
    """

    ref: Ref
    state: Phrase
    remedy: Remedy
    may_pass: bool = False
    because: Phrase = ()

    @property
    def clause(self) -> Phrase:
        return (self.ref, " ", *self.state, *self.because)


def outage_of(case: Case, program: OperatorSignature) -> Outage | None:
    """Return why no Pod of `program` runs; None if one runs or may run. It is looked up once for each State.

    No kubelet runs on a copy. So the outage of the real cluster lasts there, unless the program was changed.
    """
    return case.cached_for_all_jobs(lambda _: _find_outage(case, program), (outage_of, program))


def _find_outage(case: Case, program: OperatorSignature) -> Outage | None:
    if (real := case.original) is not None:
        outage = outage_of(real, program)
        return outage if outage and _placement_of(case, program) == _placement_of(real, program) else None
    installations = _installations_of(case, program)
    if any(is_pod_running(case, pod) for each in installations for pod in each.pods):
        return None
    with_pods_first = sorted(filter(_is_surely_the_program, installations), key=lambda each: not each.pods)
    outages = [outage_of_installation(case, each) for each in with_pods_first]
    return outages[0] if outages and all(outages) else None


def _is_surely_the_program(installation: Installation) -> bool:
    """A user's Pod can be named like a program. So blame needs a system's namespace, or the exact name."""
    ref = installation.ref
    return bool(_SYSTEM_NAMESPACE.search(ref.namespace) or _OWN_NAME.search(ref.name))


def _installations_of(case: Case, program: OperatorSignature) -> list[Installation]:
    """Return the installations that are named like `program`. The member of a gang belongs to a job."""
    named = (each for each in installations_in(case.state) if program.matches_name(each.ref.name))
    return [each for each in named if not any(pod.group for pod in each.pods)]


def _placement_of(case: Case, program: OperatorSignature) -> list[object]:
    return [
        (each.ref, each.is_scaled_to_zero, [(pod.uid, pod.node) for pod in each.pods])
        for each in _installations_of(case, program)
    ]


def outage_of_installation(case: Case, installation: Installation) -> Outage | None:
    """Return the lasting cause that keeps all Pods of `installation` from running, or from being created."""
    ref = installation.ref
    if installation.pods:
        obstacles = [diagnose_obstacle(case, Ref.parse(pod.subject)) for pod in installation.pods]
        lasting = [each for each in obstacles if each and each.lasts]
        return outage_from(lasting[0], "is not running") if len(lasting) == len(obstacles) else None
    if installation.is_scaled_to_zero:
        command = kubectl_on_object("scale", ref, "--replicas=1")
        remedy = Remedy(kind=Fix.CHECK_CONTROLLER, phrase=("scale up ", ref), commands=(command,))
        return Outage(ref, ("is scaled to zero",), remedy)
    if installation.reports_pods or not were_all_pods_read(case):
        return None
    obstacle = diagnose_obstacle(case, ref)
    if obstacle and obstacle.lasts and obstacle.cause.stage is Stage.CREATION:
        return outage_from(obstacle, "has no Pod")
    return None


def outage_from(obstacle: Obstacle, state: str) -> Outage:
    remedy = obstacle.remedy(Fix.CHECK_CONTROLLER)
    because = (obstacle.privately(" because ", obstacle.cause.summary),)
    return Outage(obstacle.ref, (state,), remedy, may_pass=obstacle.cause.is_contention, because=because)
