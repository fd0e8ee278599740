"""The data of the policy `gpu` in a State. The rules that read it are in `scheduling/gpu`.

Start with `policy_state.py`, which has the fields, and `fold.py`, which changes them. Each of these words has
its module:

- A *hold* reserves nodes for a gang that has waited long, so that they drain (`fold`).
- A *vacancy* is a Pod that a gang or a service expects, and for which capacity is kept (`vacancies`,
  `services`).
- A gang is *short* if it has Pods on nodes, but fewer than its minimum (`failed_starts`).
- A job *returns* for an hour after it loses a Pod: its new Pods keep its place in the queue (`job_records`).
- A *pause* is a time in which an entity may not preempt, or may not hold nodes (`pauses`).
- A *refusal* is a failed binding to a node, or a kubelet's rejection of a Pod (`refusals`, `node_closures`).
- A Pod is *stuck* if it is being deleted, and does not stop (`stuck_pods`).

`backlog`, `demand_classes` and `entity_lines` index the queue. `waits` sets the fields that order it, and
`minimum` says which members a gang needs. `timeouts` and `idle_nominations` have what ends by time alone.
"""
