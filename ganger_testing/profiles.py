"""The earlier name of `ganger.testing.profiles`."""

from ganger.testing.profiles import *
