"""The result of a simulated trace as text."""

from ganger.cli.console import align_columns
from ganger.domain.kube.ages import format_duration, format_two_units
from ganger.simulate.simulate import SimulationSummary


def summary_lines(summary: SimulationSummary) -> list[str]:
    waits = summary.waits
    rows = [
        ("Nodes:", str(summary.nodes)),
        ("Jobs:", f"{summary.jobs} ({summary.skipped} skipped: never started in the trace)"),
        ("Gangs:", f"{summary.gangs_started} started of {summary.gangs}"),
        ("Pods bound:", str(summary.pods_bound)),
        ("Attempts:", f"{summary.attempts}, of which {summary.rejected} rejected"),
        (
            "Waiting time of gangs:",
            "none started"
            if waits is None
            else (
                f"p50 {format_two_units(waits.p50_us)}, "
                f"p95 {format_two_units(waits.p95_us)}, max {format_two_units(waits.max_us)}"
            ),
        ),
        ("Longest-waiting gang:", summary.longest or "none"),
        ("GPU use:", _format_gpu_use_percent(summary.gpu_permille)),
        ("Time simulated:", format_duration(summary.span_us)),
    ]
    return align_columns(rows)


def _format_gpu_use_percent(permille: int | None) -> str:
    return "no GPUs" if permille is None else f"{permille // 10}.{permille % 10} %"
