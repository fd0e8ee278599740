"""Machines whose clocks are wrong: others take over in time, and the times in the log stay true."""

import json
import time
from datetime import datetime, timedelta
from typing import Final

from ganger.testing.manifests import node, pod
from support.soak.clients import pods_path
from support.soak.harness import Harness, on_other_machine

MOST_S: Final = 30
"""Until a server starts a gang after one with a wrong clock has died."""

MOST_OFF: Final = timedelta(minutes=2)
"""How far a new event's time may be from the true time."""

ERRORS: Final = (timedelta(hours=1), -timedelta(hours=1), timedelta(days=30), -timedelta(days=30))


def run(harness: Harness) -> None:
    """One wrong clock after the other."""
    with harness.database() as store:
        for number in harness.rounds():
            run_with_wrong_clock(harness, store, ERRORS[number % len(ERRORS)])


def run_with_wrong_clock(harness: Harness, store: str, error: timedelta) -> None:
    """A server whose clock has this error may lead, then it dies; a command writes by the same clock."""
    name, wrong = f"wrong-{time.monotonic_ns()}", on_other_machine("wrong", error)
    with harness.serving(store, through=wrong) as server:
        reply = server.client.post(pods_path("default"), json=pod(name, cpu="1m"))
        harness.figures.check(reply.status_code in (201, 503), f"clock {error} off: {reply.text}")
        server.kill()
    with harness.serving(store) as server:
        harness.start_gang(server, MOST_S, f"after a server whose clock was {error} off")
        harness.command(store, "apply", "-f", "-", given=json.dumps(node(name)), through=wrong)
        harness.start_gang(server, MOST_S, f"after a command whose clock was {error} off")
        told = datetime.fromisoformat(server.get("/ganger/v1/log/head")["time"])
        off = abs(told - datetime.now(told.tzinfo))
        harness.figures.check(off < MOST_OFF, f"clock {error} off: the log's time is {off} from the true one")
