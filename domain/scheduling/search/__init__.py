"""The exact search: finds a placement for a job's minimum if there is one, within a number of steps.

The usual attempt gives each Pod the best node and never moves it, so it can miss a placement. The policy
`gpu` then searches (`../tree_fit.py`), and `why` does under both policies. Start with `exact.py`.

- `need.py`: what must fit.
- `pod_kinds.py`: the Pods, sorted into kinds that the filters cannot tell apart.
- `choices.py`: which child groups start, and in which topology domains. `counting.py` rules most out.
- `demand.py`: the Pods of such a choice, counted by kind.
- `node_kinds.py`: the nodes, sorted into kinds that can take the same combinations of these Pods.
- `packing.py`: how many nodes of each kind get each combination. `relaxation.py` guides it.
- `pod_by_pod.py`: for rules between Pods that reach beyond one node, and for claims.
- `steps.py`: the bound.

All arithmetic is on integers, so every machine takes the same steps.
"""
