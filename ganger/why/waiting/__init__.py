"""All that waits in a cluster, since when, and behind what: `why -A`, its metrics, and `ganger queue`.

Start with `overview.py`.
"""
