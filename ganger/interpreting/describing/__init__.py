"""Puts events, the queue and the next attempt into words, for the history, the recorder and `why`.

Start with `event_summaries.py`. `kube_events.py` makes the Events that kubectl shows. `figures/` has the
data types that answers contain.
"""
