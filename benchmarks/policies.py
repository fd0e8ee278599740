"""The waits under both policies, side by side. The variable TRACES names folders of traces to use instead."""

import os
import tempfile
from pathlib import Path

from msgspec.structs import asdict

from benchmarks.demo_trace import DEMO_JOBS
from benchmarks.harness import Row, sized
from ganger.domain.default_configuration import default_policy_config
from ganger.domain.kube.policy import GPU, KUBE_SCHEDULER
from ganger.plan.load import Load, load_of_trace
from ganger.plan.run import simulate_load
from ganger.simulate.traces import Trace, read_trace
from support.reference.gpu_policy import made_up_trace

_OF_THE_DEMO = Path(__file__).parent.parent / "examples" / "traces" / "acme-kalos-2023"


def traces(folder: Path) -> list[Trace]:
    """Those in TRACES, which must have whole GPUs, 8 to a node; else one that is made up in `folder`."""
    named = [read_trace(Path(each)) for each in os.environ.get("TRACES", "").split()]
    return named or [made_up_trace(folder / "made-up", jobs=sized(5_000, tiny=10), nodes=sized(100, tiny=4))]


def measure() -> list[Row]:
    demo = read_trace(_OF_THE_DEMO)
    with tempfile.TemporaryDirectory() as name:
        loads = {trace.name: load_of_trace(trace) for trace in traces(Path(name))}
        loads["5 nodes"] = load_of_trace(
            made_up_trace(Path(name) / "small", jobs=sized(1_000, tiny=10), nodes=5)
        )
    on_fewer_nodes = Trace(demo.name, demo.nodes[:160], demo.jobs[DEMO_JOBS])
    loads["the demo"] = load_of_trace(on_fewer_nodes).with_speedup(4)
    return [row for name, load in loads.items() for row in _compared(name, load)]


def _compared(name: str, load: Load) -> list[Row]:
    ours, theirs = (
        asdict(
            simulate_load(
                load, load.nodes, default_policy_config(policy), policy=policy, count=0
            ).wait_seconds
        )
        for policy in (GPU, KUBE_SCHEDULER)
    )
    return [
        Row(
            "P84",
            f"{name}: {figure} wait, {GPU}",
            f"{KUBE_SCHEDULER}: {theirs[figure] / 3600:.2f} h",
            seconds / 3600,
            " h",
        )
        for figure, seconds in ours.items()
    ]
