"""Chooses the version of Kubernetes whose rules apply to a cluster.

Most differences follow from the objects: see `alpha_groups`. Only those that do not are here.
"""

from typing import Final, Literal, NamedTuple

OLDEST: Final = 35
NEWEST: Final = 38
DEFAULT: Final = 37
"""Minor versions. DEFAULT is for simulated clusters, and for files and logs that show no version."""

Evidence = Literal["notRecorded", "none", "server", "apiVersions", "kubelets"]

_EVIDENCE: Final[dict[Evidence, str]] = {
    "notRecorded": "the log names no version",
    "none": "the version is not known",
    "server": "the API server is 1.{}",
    "apiVersions": "the groups use the API of 1.{}",
    "kubelets": "the newest kubelet is 1.{}",
}


class ClusterVersion(NamedTuple):
    """A cluster's Kubernetes minor version (0 if unknown), and the source from which it was detected."""

    minor: int = 0
    evidence: Evidence = "none"

    @property
    def minor_of_applied_rules(self) -> int:
        """The supported Kubernetes minor version closest to the cluster's; `DEFAULT` if that is unknown."""
        return min(max(self.minor or DEFAULT, OLDEST), NEWEST)

    @property
    def empty_label_is_domain(self) -> bool:
        """Whether nodes with an empty label are a topology domain. Source: k8s.io/api, TopologyConstraint."""
        return self.minor_of_applied_rules < 38

    @property
    def preemption_respects_empty_selector(self) -> bool:
        """Whether a budget that selects all Pods counts. Source: FilterVictimsWithPDBViolation."""
        return self.minor_of_applied_rules >= 38

    @property
    def lacks_groups_of_owned_jobs(self) -> bool:
        """Whether the version is known, and gives no group to a CronJob's Job. Source: getManagementMode."""
        return 0 < self.minor < 38

    @property
    def may_refuse_groups_of_jobs(self) -> bool:
        """Whether the Job controller can make a Workload or PodGroup that the API server refuses.

        Source: job_scheduling_manager.go, which shortens names from 1.38 on.
        """
        return self.minor in (36, 37)

    @property
    def makes_gangs_of_indexed_jobs(self) -> bool:
        """Whether only Indexed Jobs get a group, without asking. Source: IsGangSchedulingCandidate."""
        return self.minor == 36

    @property
    def defaults_pod_resources_last(self) -> bool:
        """Whether a Pod's own requests and limits get their defaults after those of a LimitRange.

        Source: the feature gate PodLevelResourcesFixDefaulting.
        """
        return self.minor_of_applied_rules >= 37

    @property
    def may_rank_nodes_by_victims(self) -> bool:
        """Whether a group that preempts may prefer the nodes with the least important victims.

        ganger does not model that. Source: framework/preemption, CompareVictimSets.
        """
        return self.minor_of_applied_rules >= 38

    @property
    def has_beta_trees(self) -> bool:
        """Whether groups have the stricter rules, and the mutable `minGroupCount`, of KEP-6012 in beta."""
        return self.minor_of_applied_rules >= 38

    @property
    def groups_may_have_system_priority(self) -> bool:
        """Whether a group's priority may exceed that of any user's class. Source: the changelog of 1.38."""
        return self.minor_of_applied_rules >= 38

    @property
    def prefers_nominated_domain(self) -> bool:
        """Whether a group first tries the topology domain of its nominated nodes, also within a tree.

        Source: kube-scheduler, nominatedPlacement; for trees, the announcement of 1.38.
        """
        return self.minor_of_applied_rules >= 38

    @property
    def evidence_clause(self) -> str:
        """A text such as `the API server is 1.36`."""
        return _EVIDENCE[self.evidence].format(self.minor)

    @property
    def description(self) -> str:
        """A sentence on the version whose rules ganger uses, and why."""
        applied = self.minor_of_applied_rules
        closest = ", the closest version it supports" if self.minor not in (0, applied) else ""
        return f"Because {self.evidence_clause}, ganger uses the rules of Kubernetes 1.{applied}{closest}"
