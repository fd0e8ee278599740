"""Runs traces and scenarios through the real program."""
