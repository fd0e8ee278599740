"""`ganger why`: why a job has not started, and what would start it. Start with `question.py`.

A question goes down to a Case, and its answer comes up. Other folders may import only the modules below.
The contract `why-doors` in `pyproject.toml` has the same list, and enforces it.

To ask about one job:

- `question.py`: ask about a job or any other object, with remedies.
- `help_cache.py`: a server's cache of remedies.
- `case/case.py`: a job at one moment, which is the input of all that follows.
- `case/past_cluster.py`: the error for an object that is missing, with what the log knows of it.
- `case/job_gpus.py`: count the GPUs of Pods.
- `case/kueue/dead_workloads.py`: Kueue's Workloads that hold quota in vain.
- `checks/runner.py`: the findings of a job, without remedies.
- `checks/started.py`: whether a job has started, without running the checks.
- `answer/concluding.py`: the headline among the findings, and whether waiting helps.
- `blame/undoing.py`: copies of the cluster without some changes.
- `comparing/same_answer.py`: the parts of an answer that a smaller cluster must keep.

To ask about many jobs:

- `waiting/overview.py`: all jobs that have not started.
- `waiting/overview_items.py`: the fields of that list.
- `waiting/many_jobs.py`: check many jobs of one moment, which share their work.
- `waiting/time_limit.py`: limit the time of many checks.
- `waiting/failed_checks.py`: keep one job's error from failing a list.
- `waiting/by_cause.py`: the waiting jobs by cause, for metrics.
- `waiting/next_run_rounds.py`: the next runs of CronJobs, for metrics.
- `next_runs/listing.py`: the next runs that cannot start.

To ask about a job that is submitted to a fork:

- `checks/submitted_job.py`: take the job through its stages.
- `submitted/pod_dry_run.py`: send its Pods to an API server's dry run.
- `submitted/refusals.py`: the refusals that other jobs have met.
- `submitted/remedies.py`: what would start it.
- `submitted/unchecked.py`: what was assumed, and what was not checked.

To show an answer:

- `answer/explanation.py`: its fields.
- `answer/headline.py`: the sentences of its first lines.
- `answer/detail_lines.py`: the sentences about nodes, filters and victims.
- `answer/wait_lines.py`: the sentences about the wait and its attempts.
- `answer/folded_tree.py`: a tree of groups, in which equal siblings share a line.
- `answer/shown_changes.py`: the changes to blame.
- `answer/shown_remedies.py`: the remedies.

For one folder each:

- `doors/audit.py`: the causes, rivals, stops and blame of a past wait.
- `doors/changes.py`: the changes that hurt a stuck, waiting or stopped job.
- `doors/pages.py`: the plan of uncreated Pods, and the state of Kueue's Workloads.
- `doors/queue.py`: why another system holds a gang back.
- `doors/whatif.py`: whether jobs end, whether Kueue runs, and the room of gated gangs.
"""
