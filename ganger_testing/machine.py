"""The earlier name of `ganger.testing.machine`."""

from ganger.testing.machine import *
