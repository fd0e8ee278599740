"""Finds the gang of each observed Pod, and logs it as a group. Start with `observed_gangs.py`."""
