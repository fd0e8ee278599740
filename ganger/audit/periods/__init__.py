"""The periods of a job's life: each run and each wait, with its cause, rejections, blockers and victims.

Start with `periods.py`. `cutter.py` says where a cause can change, `waits.py` cuts a wait there,
`examination.py` asks `why`, and `items.py` has the words.
"""
