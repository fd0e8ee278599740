"""The earlier name of `ganger.testing.actions`."""

from ganger.testing.actions import *
from ganger.testing.actions import ChangeField, ConfigureScheduler

Change = ChangeField
Configure = ConfigureScheduler
