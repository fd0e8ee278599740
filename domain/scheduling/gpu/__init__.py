"""The rules of the policy `gpu`. Each is a function of the State and the time. Holds and pauses are logged.

1. Pack: `nodes/plugins/gpu_packing`     5. Keep capacity for expected members: `kept_capacity`, `followers`
2. Order: `order`                        6. Cheapest victims: `cheapest_victims`, `whole_gangs`
3. Retry without backoff: `retry`        7. Release a gang below its minimum: `release`
4. Hold nodes: `holds`, `hold_choice`    8. One rack: `rack`

`reservations` combines rules 4 and 5, and `draining` chooses the nodes for both, by `expected_ends`.
When things fail, `avoided_nodes` steers jobs away from refusing nodes, and `preemption_pauses` pauses
preemptors. What ends by time alone, and needs no attempt, is in `state/gpu/timeouts`.
Start with `policy.py`, which shows where each rule enters the cycle.

The settings of a new rule go into `kube/policy.py`. The reducer and `group_to_try.py` cannot import a policy,
so they read the settings in `State.policy`. If a rule lets a refused gang start, `candidates.py` and
`retry.py` must not skip that gang, and `Policy.next_decision_time` must return the time of that start.
A property in test_fair_order.py compares these shortcuts with trying every gang.
"""
