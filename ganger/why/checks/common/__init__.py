"""What the checks of several stages share. Nothing here imports a stage. Start with `pod_faults.py`."""
