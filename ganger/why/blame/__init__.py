"""Finds the changes that stop a job, by undoing them on a copy of the cluster."""
