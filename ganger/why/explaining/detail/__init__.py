"""Levels 2 and 3 of an explanation, which come from deciding the attempt again."""
