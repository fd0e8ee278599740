"""Follows a running cluster into a log, for as long as it is asked to."""
