"""`python -m benchmarks [ONLY]`: runs benchmarks and prints a table. ONLY is a module or a row."""

import importlib
import sys

from rich.console import Console
from rich.table import Table

from benchmarks.harness import Row

MODULES = {
    "store": ("P1", "P2", "P3", "P4", "P5"),
    "append": ("P190",),
    "fold": ("P6", "P7"),
    "verified_fold": ("P193", "P198"),
    "snapshot": ("P8", "P9"),
    "placement": ("P10", "P11", "P12", "P14"),
    "pod_rules": ("P13",),
    "cycle": ("P16", "P19"),
    "history": ("P17", "P18"),
    "blame": ("P153", "P154"),
    "changes": ("P200", "P201", "P202", "P203"),
    "changes_of_day": ("P204", "P205"),
    "rejections": ("P150", "P151", "P152", "P191", "P192"),
    "rejection_causes": ("P220", "P221"),
    "periods": ("P290", "P291"),
    "steps": ("P210", "P211", "P212"),
    "tenants": ("P196", "P197"),
    "old_log": ("P180",),
    "prune": ("P194", "P195"),
    "preemption": ("P22",),
    "search": ("P270", "P271", "P274"),
    "topology": ("P15", "P23", "P26"),
    "kube": ("P20", "P21", "P24"),
    "audit": ("P25",),
    "clusters": ("P27",),
    "new_connections": ("P272", "P273"),
    "locked_store": ("P310", "P311"),
    "mixed_load": ("P250", "P251"),
    "followers": ("P252", "P253"),
    "open_pages": ("P320", "P321"),
    "startup": ("P28", "P29", "P120"),
    "pages": ("P30", "P31", "P86", "P87"),
    "readers": ("P260", "P261", "P262", "P263"),
    "record": ("P32", "P35", "P36", "P37", "P88"),
    "record_events": ("P160", "P161"),
    "record_large": ("P33", "P34"),
    "devices": ("P38",),
    "quota": ("P39",),
    "why": ("P60", "P61", "P62", "P63", "P64", "P65"),
    "why_waiting": ("P67", "P68"),
    "why_growth": ("P130", "P131", "P132", "P133", "P134", "P135", "P136"),
    "why_large": ("P66",),
    "reproduce": ("P170", "P171"),
    "honest_waits": ("P140", "P141"),
    "story": ("P142", "P143", "P144"),
    "schedule": ("P70", "P74", "P75", "P77", "P78"),
    "schedule_memory": ("P76",),
    "backlog_scheduler": ("P100", "P101", "P102"),
    "plan": ("P80", "P81", "P82", "P83", "P89", "P93"),
    "report": ("P90", "P91"),
    "policies": ("P84",),
    "plan_error": ("P85",),
    "plan_queues": ("P92",),
    "backlog_plan": ("P111", "P112"),
    "metrics": ("P71", "P72", "P73"),
    "next_runs": ("P240", "P241"),
    "backlog_answers": ("P103", "P104", "P105"),
}
"""The modules, with the rows that each measures."""


def main(arguments: list[str]) -> int:
    """Measure; return 0, or 2 if a name is unknown."""
    only = arguments[0] if arguments else None
    wanted = [name for name, rows in MODULES.items() if only in (None, name) or str(only).upper() in rows]
    if not wanted:
        known = ", ".join(MODULES)
        print(f"error: unknown benchmark {only!r}, must be one of {known}", file=sys.stderr)
        return 2
    rows: list[Row] = []
    for name in wanted:
        print(f"measuring {name} …", file=sys.stderr)
        rows += importlib.import_module(f"benchmarks.{name}").measure()
    if only is not None and only not in MODULES:
        rows = [row for row in rows if row.id == only.upper()]
    table = Table("what", "reference", "measured")
    for row in rows:
        table.add_row(row.what, row.reference, f"{row.ratio:.2f}{row.unit}")
    Console().print(table)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
