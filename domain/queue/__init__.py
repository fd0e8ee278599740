"""The scheduling queue: which Pod, gang or tree is tried next, and when a rejected one is tried again.

Start with `queue.py`. `../state/requeueing.py` files each entry after an event.
"""
