"""`ganger queue`: the gangs and Pods that wait, in their order. Start with `listing.py`."""
