"""The tests that `make test` runs. Their marks still apply, and `.ci/run` runs all the others."""

from pathlib import Path

from support.paths import TESTS

LONGEST = "test_reducer_determinism.py"
"""This one test takes a third of the time, so it starts first."""

CORE = (
    "api/test_history_route.py",
    "crash",
    "domain",
    "history",
    "replay",
    "store",
    LONGEST,
    "worker",
)
"""The state machine, the store, the worker, the history, the replay and the stateful test."""

COMMANDS_BY_FILE = {
    "changes/test_listing.py": "changes",
    "cli/agents/test_results.py": "mcp",
    "cli/test_cli_any_kind.py": "dump",
    "cli/test_cli_apply_delete.py": "apply delete",
    "cli/test_cli_backup.py": "db",
    "cli/test_cli_config.py": "config",
    "cli/test_cli_diff.py": "diff",
    "cli/test_cli_disagreements.py": "disagreements",
    "cli/test_cli_dump_command.py": "dump-command",
    "cli/test_cli_get.py": "describe get",
    "cli/test_cli_periods.py": "periods",
    "cli/test_cli_plan.py": "plan",
    "cli/test_cli_process.py": "completion version",
    "cli/test_cli_quota.py": "quota",
    "cli/test_cli_record.py": "record",
    "cli/test_cli_rejections.py": "rejections",
    "cli/test_cli_remote.py": "serve",
    "cli/test_cli_report.py": "report",
    "cli/test_cli_reproduce.py": "reproduce",
    "cli/test_cli_store_commands.py": "history log queue replay run simulate test why",
    "cli/test_cli_timeline.py": "timeline",
    "cli/test_cli_ui.py": "ui",
    "cli/test_cli_whatif.py": "whatif",
    "schedule/test_rules.py": "schedule",
}
"""The files with the main cases of the commands."""

_QUICK = {TESTS / each for each in (*CORE, *COMMANDS_BY_FILE)}
_FOLDERS_ABOVE = {folder for each in _QUICK for folder in each.parents}


def leads_to_quick_tests(path: Path) -> bool:
    """Whether a file or folder has quick tests, or is in a folder of such tests."""
    return path in _FOLDERS_ABOVE or not _QUICK.isdisjoint((path, *path.parents))
