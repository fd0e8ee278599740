"""The result of a simulated trace as text."""

from ganger.cli.console import align_columns
from ganger.domain.kube.wording import count_noun
from ganger.simulate.simulate import SimulationSummary
from ganger.text.ages import format_duration, format_two_units


def summary_lines(summary: SimulationSummary) -> list[str]:
    jobs, nodes = count_noun(summary.jobs, "job"), count_noun(summary.nodes, "node")
    headline = f"ganger simulated {jobs} on {nodes} for {format_duration(summary.span_us)}"
    if summary.gangs:
        headline += f", and {summary.gangs_started} of {count_noun(summary.gangs, 'gang')} started"
    rows = [
        ("Pods bound:", str(summary.pods_bound)),
        ("Attempts:", f"{summary.attempts}, of which {summary.rejected} rejected"),
    ]
    if (waits := summary.waits) is not None:
        p50, p95, longest = map(format_two_units, (waits.p50_us, waits.p95_us, waits.max_us))
        rows.append(("Waiting time of gangs:", f"p50 {p50}, p95 {p95}, max {longest}"))
    if summary.longest:
        rows.append(("Longest-waiting gang:", summary.longest))
    rows.append(("GPU use:", _format_gpu_use_percent(summary.gpu_permille)))
    if summary.skipped:
        rows.append(("Skipped:", f"{count_noun(summary.skipped, 'job')} that never started in the trace"))
    return [headline, *align_columns(rows)]


def _format_gpu_use_percent(permille: int | None) -> str:
    return "no GPUs" if permille is None else f"{permille // 10}.{permille % 10} %"
