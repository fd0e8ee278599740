"""Whether the next run of a job could start. `why`, `changes`, `whatif` and the metrics all ask here.

Start with `resubmission.py`.
"""
