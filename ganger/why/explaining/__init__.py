"""Explains the state of an object of any kind."""
