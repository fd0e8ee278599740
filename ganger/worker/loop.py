"""The earlier name of `cycle_worker.py`, which the examples of earlier releases import."""

from ganger.worker.cycle_worker import Worker as Worker
