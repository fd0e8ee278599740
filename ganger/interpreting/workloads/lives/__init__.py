"""The life of a job, as every command tells it.

`follower.py` turns events into the lives of Pods, and `demand.py` reads what the job's objects want.
`runs.py` turns both into the job's runs, its waits and its ending. Start with `pod_life.py`.
"""
