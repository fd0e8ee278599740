"""A copy of the cluster in memory, on which changes are made and Pods are scheduled.

Start with `trial.py`.

Advice that is derived from the scheduler's message is often wrong, because a second filter rejects the nodes
too, or preemption changes the result. So each remedy is tested here. Its edits pass admission, and no running
Pod finishes meanwhile, so a remedy gets no credit for the end of another job. The forks of `whatif` encode
and hash their events, which costs ten times as much, and a search needs hundreds of trials.
"""
