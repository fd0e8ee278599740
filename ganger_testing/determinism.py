"""The earlier name of `ganger.testing.determinism`."""

from ganger.testing.determinism import *
