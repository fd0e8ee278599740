"""Where ganger and the scheduler of an observed cluster differ. Start with `listing.py`."""
