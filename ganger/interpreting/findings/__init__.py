"""The results of the checks of a job, as data, for every view of `why`. Start with `finding.py`."""
