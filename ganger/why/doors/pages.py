"""What the web pages read beside an Explanation: the plan of uncreated Pods, and the state of a Workload."""

from ganger.why.case.kueue.stored import condition_of, has_finished, worker_cluster, workload_of_group
from ganger.why.case.planned_pods import plan_job_with_all_pods

__all__ = ["condition_of", "has_finished", "plan_job_with_all_pods", "worker_cluster", "workload_of_group"]
