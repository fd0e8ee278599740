"""The volumes and devices of the Pods that are about to be bound. Start with `claim_actuator.py`."""
