"""Code that the checks of several stages share. It imports no stage. Start with `pod_faults.py`."""
