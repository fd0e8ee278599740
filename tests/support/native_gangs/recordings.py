"""The recordings of the situations: what kube-scheduler was given in each step, and what it left.

A file is JSON lines. Those of a step are `{"given": OBJECT}` and `{"gone": [KIND, NAME]}`, then
`{"step": NAME, "left": OUTCOME}`.
"""

import json
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import NamedTuple

from ganger.testing.manifests import Manifest
from support.native_gangs.outcomes import Outcome
from support.native_gangs.situations import Situation
from support.paths import DATA


class Rest(NamedTuple):
    """A cluster after a step. `given` and `gone` are the changes that no scheduler or kubelet has made."""

    step: str
    given: list[Manifest]
    gone: list[tuple[str, str]]
    left: Outcome


def read_recording(situation: Situation) -> list[Rest]:
    rests, given, gone = [], [], []
    for line in map(json.loads, _path_of(situation).read_text().splitlines()):
        if "given" in line:
            given.append(line["given"])
        elif "gone" in line:
            gone.append(tuple(line["gone"]))
        else:
            rests.append(Rest(line["step"], given, gone, line["left"]))
            given, gone = [], []
    return rests


def write_recording(situation: Situation, rests: Sequence[Rest]) -> None:
    lines = []
    for rest in rests:
        lines += [{"given": each} for each in rest.given]
        lines += [{"gone": each} for each in rest.gone]
        lines.append({"step": rest.step, "left": rest.left})
    (path := _path_of(situation)).parent.mkdir(parents=True, exist_ok=True)
    path.write_text("".join(json.dumps(line, separators=(",", ":")) + "\n" for line in lines))


def _path_of(situation: Situation) -> Path:
    return DATA / "recordings" / "native-gangs" / f"{situation}.jsonl"


def given_parts(objects: Iterable[Manifest]) -> dict[tuple[str, str], Manifest]:
    """By kind and name: the objects as they are stored, without what schedulers and kubelets write."""
    return {(each["kind"], each["metadata"]["name"]): _given_part(each) for each in objects}


def _given_part(manifest: Manifest) -> Manifest:
    left_out = {"managedFields", "resourceVersion", "generation", "nodeName"}
    left_out |= {"deletionTimestamp", "deletionGracePeriodSeconds"}
    given = dict(manifest)
    for part in given.keys() & {"metadata", "spec"}:
        given[part] = {name: value for name, value in given[part].items() if name not in left_out}
    if manifest["kind"] not in ("Job", "Node"):
        has_succeeded = given.pop("status", {}).get("phase") == "Succeeded"
        given |= {"status": {"phase": "Succeeded"}} if has_succeeded else {}
    return given
