"""Schedules a cluster: the loop, the commit of decisions, clocks, the simulated kubelet."""
