"""KubeSchedulerConfiguration: read, validated, and written again. Start with `read.py`."""
