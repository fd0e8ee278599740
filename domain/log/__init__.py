"""The events of a log, their canonical lines, and upcasters for older versions. Start with `events.py`."""
