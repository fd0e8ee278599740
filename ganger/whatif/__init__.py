"""Compares a cluster with and without a change."""
