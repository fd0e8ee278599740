"""The life of a job, as every command tells it.

`follower.py` turns events into the lives of Pods, and `demand.py` reads what the job's objects want.
`account.py` keeps that for one job, and `runs.py` turns it into the job's runs, its waits and its ending.
Start with `pod_life.py`.

This is the only interpretation of those events. It reads no State, so it works in a fold and on the events of
an index. In the State, lives would make each snapshot grow with the deleted Pods.
"""
