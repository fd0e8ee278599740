"""`make test-nodes`: ask ganger about Jobs that real kubelets run, or fail to run."""

import argparse
import os
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from itertools import chain
from pathlib import Path

from support.api_servers.real_api_server import has_programs, real_api_server
from support.real_nodes import chart, guest
from support.real_nodes.cluster import temporary_namespace
from support.real_nodes.playing import SITUATIONS, STEP_TIMEOUT_S, needs_guest, play_all
from support.suite.programs import find_kubectl


def main() -> int:
    """0 if all passed, 1 if a situation failed, 2 if they could not be played."""
    parser = argparse.ArgumentParser(prog="make test-nodes", description=__doc__)
    parser.add_argument("only", nargs="*", help="parts of the names of the situations")
    parser.add_argument("--context", help="use this cluster instead of a guest")
    parser.add_argument("--image", default=guest.IMAGE, help="with --context: an image of BusyBox")
    parser.add_argument("--base", help="the base of ganger's image, as for `make image`")
    options = parser.parse_args()
    named = [name for name in (*SITUATIONS, chart.NAME) if any(part in name for part in options.only or [""])]
    anywhere = [name for name, steps in SITUATIONS.items() if not needs_guest(steps)]
    names = [name for name in named if name in anywhere or not options.context]
    kubectl = find_kubectl()
    if not names:
        return _cannot_run(f"no situation that can run here has {' or '.join(options.only)} in its name")
    if not options.context and not has_programs():
        return _cannot_run("KUBEBUILDER_ASSETS names no folder with a control plane: see tests/README.md")
    if not kubectl:
        return _cannot_run("kubectl is missing: it is neither in KUBEBUILDER_ASSETS nor in PATH")
    if not options.context and (lacking := guest.missing_prerequisite()):
        return _cannot_run(lacking)
    if chart.NAME in names and (lacking := chart.missing_prerequisite()):
        return _cannot_run(lacking)
    for each in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(each, signal.default_int_handler)
    began, failed, folder = time.monotonic(), 0, Path(tempfile.mkdtemp(prefix="ganger-nodes-"))
    with ExitStack() as stack:
        flags, shell, image = ("--context", options.context), None, options.image
        setup = stack.enter_context(chart.prepared(folder, options.base)) if chart.NAME in names else None
        if not options.context:
            server = stack.enter_context(real_api_server(folder, controllers="*", scheduler=True))
            shell = stack.enter_context(
                guest.guest(folder, server.client.base_url.port, setup and setup.devices)
            )
            flags, image = (
                ("--kubeconfig", str(folder / "admin.kubeconfig"), "--context", "real"),
                guest.IMAGE,
            )
        cluster = stack.enter_context(temporary_namespace(str(kubectl), flags, folder, shell))
        print(f"Namespace {cluster.name}; logs and answers are in {folder}", flush=True)
        end = time.monotonic() + (chart.START_TIMEOUT_S if setup else STEP_TIMEOUT_S if shell else 0)
        while not (node := cluster.usable_node()):
            if time.monotonic() > end:
                return _cannot_run("no node is ready and without taints")
            time.sleep(2)
        results = play_all(cluster, node, image, [name for name in names if name in SITUATIONS])
        for name, fault in chain(results, chart.play(cluster, node, setup) if setup else ()):
            failed += bool(fault)
            print(f"FAILED {name}: {fault}" if fault else f"passed {name}", flush=True)
    minutes, skipped = (time.monotonic() - began) / 60, len(named) - len(names)
    print(f"{len(names) - failed} passed, {failed} failed, {skipped} skipped in {minutes:.1f} minutes")
    return 1 if failed else 0


def _cannot_run(reason: str) -> int:
    print(reason, file=sys.stderr)
    return 2


if __name__ == "__main__":
    try:
        sys.exit(main())
    except subprocess.CalledProcessError as error:
        said = " ".join(os.fsdecode(error.stderr or "").split())
        sys.exit(_cannot_run(f"{shlex.join(map(str, error.cmd))} failed: {said}"))
    except KeyboardInterrupt:
        sys.exit(130)
