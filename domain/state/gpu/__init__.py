"""The data of the policy `gpu` in a State. The rules that read it are in `scheduling/gpu`.

Start with `policy_state.py`, which has the fields, and `fold.py`, which changes them. `backlog.py` has the
policy's indexes of the queue.
"""
