"""The controllers of a simulated cluster, in the order in which they act."""

from ganger.worker.controllers.binder import Binder
from ganger.worker.controllers.controller import Controller

CONTROLLERS: tuple[type[Controller], ...] = (Binder,)
