"""Runs a log again: replay, forks, what-if, simulated traces, scenarios, imported recordings."""
