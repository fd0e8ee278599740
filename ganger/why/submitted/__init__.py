"""A job that is submitted only to a fork: its dry run, its remedies, and what stays unchecked.

`checks/submitted_job.py` takes such a job through its stages.
"""
