"""Runs the checks of `ganger.testing` on a saved log, and prints the first difference.

Exit code 0: none was found; 1: there is one; 2: the log or a plugin cannot be used.
"""

import argparse
import sys
from collections.abc import Callable
from pkgutil import resolve_name
from typing import get_args

from ganger.domain.errors import GangerError
from ganger.replay.sources import ArchivedLog
from ganger.testing.decisions import find_replay_difference, find_snapshot_decision_difference
from ganger.testing.differences import Check, Difference
from ganger.testing.failures import steps
from ganger.testing.folds import PIECE_SIZES, find_field_shared_with_fork, find_fold_nondeterminism
from ganger.testing.lines import events_of, initial_state_of
from ganger.testing.own_plugins import OwnPlugin, install_plugins
from ganger.testing.plugins import find_plugin_nondeterminism
from ganger.testing.policy import find_gpu_policy_violation
from ganger.testing.processes import HASH_SEEDS, Processes
from ganger.testing.rules import RuleCheck


def main() -> int:
    parser = argparse.ArgumentParser("python -m ganger.testing", description=__doc__)
    parser.add_argument("log", type=ArchivedLog, help="an exported log")
    parser.add_argument("--first", choices=get_args(Check), help="the check to begin with")
    parser.add_argument("--plugin", action="append", default=[], metavar="MODULE:CLASS", help="repeatable")
    parser.add_argument(
        "--pieces",
        type=_parse_event_batch_sizes,
        default=PIECE_SIZES,
        metavar="N,…",
        help="events to fold at once",
    )
    parser.add_argument("--hash-seeds", default=",".join(HASH_SEEDS), metavar="SEED,…")
    options = parser.parse_args()
    try:
        install_plugins(OwnPlugin(name, "") for name in options.plugin)
    except (AttributeError, ImportError, TypeError, ValueError) as error:
        parser.error(f"--plugin must be MODULE:CLASS of a filter or a score: {error}")
    try:
        difference = _run_checks_until_difference(options)
    except (GangerError, OSError) as error:
        parser.exit(2, f"error: {error}\n")
    lines = (
        [*difference.lines(), *steps(options.log, difference.position)]
        if difference
        else ["No difference was found."]
    )
    sys.stdout.writelines(f"{line}\n" for line in lines)
    return 1 if difference else 0


def _parse_event_batch_sizes(text: str) -> tuple[int, ...]:
    if not all(each.isdecimal() and int(each) for each in text.split(",")):
        raise argparse.ArgumentTypeError(f"{text!r} must be numbers from 1 on, such as 1,7,60")
    return tuple(map(int, text.split(",")))


def _run_checks_until_difference(options: argparse.Namespace) -> Difference | None:
    log, seeds = options.log, options.hash_seeds.split(",")

    def compare_across_processes() -> Difference | None:
        with Processes(seeds) as processes:
            return processes.difference(log)

    def check_plugin_determinism() -> Difference | None:
        found = (
            find_plugin_nondeterminism(resolve_name(each), events_of(log), seeds) for each in options.plugin
        )
        return next(filter(None, found), None)

    checks: dict[Check, Callable[[], Difference | None]] = {
        "fold": lambda: find_fold_nondeterminism(log, options.pieces),
        "fork": lambda: find_field_shared_with_fork(log),
        "replay": lambda: find_replay_difference(log),
        "snapshot": lambda: find_snapshot_decision_difference(log),
        "rules": lambda: None if log.beginning() else RuleCheck().check_events(events_of(log)),
        "policy": lambda: find_gpu_policy_violation(initial_state_of(log), events_of(log)),
        "processes": compare_across_processes,
        "plugin": check_plugin_determinism,
    }
    in_order = sorted(checks, key=lambda name: name != options.first)
    return next(filter(None, (checks[name]() for name in in_order)), None)


if __name__ == "__main__":
    sys.exit(main())
