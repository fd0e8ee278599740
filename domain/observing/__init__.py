"""Interpreting the objects of a cluster: each observation becomes events of the log."""
