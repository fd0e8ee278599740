"""The limits that make a period inexact."""

import enum


class Doubt(enum.Enum):
    """Why the cause of a wait may have changed unnoticed."""

    MANY_CHANGES = enum.auto()
    MANY_WAITS = enum.auto()
    UNFOLLOWED = enum.auto()
    NOT_LOGGED = enum.auto()
    PRUNED = enum.auto()
