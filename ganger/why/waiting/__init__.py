"""All that waits in a cluster, since when, and behind what: `why -A` and its metrics.

Start with `overview.py`. `next_run_rounds.py` is for the metrics of the runs that are yet to come.
"""
