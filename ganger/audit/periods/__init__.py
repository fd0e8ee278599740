"""The periods of a job's life: each run and each wait, with its cause, rejections, blockers and victims.

Start with `periods.py`. `waits.py` cuts a wait, `examination.py` asks `why`, and `items.py` has the words.
"""
