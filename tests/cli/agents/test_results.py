"""The results of the tools agree with the commands' JSON, and keep the fields of the last release."""

import json
from pathlib import Path
from typing import Any

import msgspec
import pytest

from ganger.cli.agents.shared_fields import Shared, ToolData, view_of
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from support.commands.agent import in_process
from support.commands.cli_world import Ganger
from support.objects.job_objects import NODE, TEMPLATE, batch_job, new_job, pod
from support.paths import REPO
from support.questions.creating import CREATED, thing
from support.releases.last_release import LAST_RELEASE
from support.releases.mcp_surface import mcp_surface

LENT = REPO / "examples/clusters/kueue-lent.json"
RECORD = REPO / "examples/incidents/ran-yesterday.jsonl"


def test_released_arguments_and_fields_keep_their_names_types_and_defaults() -> None:
    assert set((LAST_RELEASE / "mcp.txt").read_text().splitlines()) - mcp_surface() == set()


class Move(msgspec.Struct):
    before: tuple[int, ...] | msgspec.UnsetType = msgspec.field(default=msgspec.UNSET, name="from")
    after: int = 0


def test_a_shared_field_has_the_json_name_and_the_type_of_the_struct() -> None:
    @view_of(Move)
    class ToolMove(ToolData):
        before: Shared = None

    assert ToolMove.model_json_schema()["properties"]["from"]["items"] == {"type": "integer"}
    assert ToolMove.model_validate(Move((1,), 2)).model_dump(by_alias=True) == {"from": [1]}
    assert ToolMove.model_validate(Move()).model_dump(exclude_defaults=True) == {}


def test_a_field_that_the_struct_lacks_cannot_be_shared() -> None:
    class ToolMove(ToolData):
        earlier: Shared = None

    with pytest.raises(TypeError, match="ToolMove shares the field earlier, which Move lacks"):
        view_of(Move)(ToolMove)


def _assert_agrees(result: Any, printed: Any, path: str, own: set[str], defaults: dict[str, Any]) -> None:
    """Compare all fields but those in `own`. A field that the result leaves out counts as its default."""
    if isinstance(result, list):
        for item, printed_item in zip(result, printed, strict=True):
            _assert_agrees(item, printed_item, f"{path}[]", own, defaults)
    elif isinstance(result, dict):
        left_out = {name: defaults[f"{path}.{name}"] for name in printed if f"{path}.{name}" in defaults}
        for name, value in (left_out | result).items():
            if name not in own:
                _assert_agrees(value, printed[name], f"{path}.{name}", own, defaults)
    else:
        assert result == printed, path


@pytest.fixture(scope="module")
def defaults() -> dict[str, Any]:
    """The default of each optional result field, by its path."""
    rows = (line.split() for line in mcp_surface() if line.startswith("result ") and " default=" in line)
    return {path: json.loads(presence.removeprefix("default=")) for _, path, _, presence in rows}


@pytest.mark.parametrize(
    ("file", "tool", "arguments", "command", "own"),
    [
        (LENT, "why", {"name": "train"}, "why job/train -n research", "warnings"),
        (RECORD, "why", {"name": "podgroup/nightly"}, "why podgroup/nightly -n lab", ""),
        (LENT, "pending", {}, "why -A", "total causes"),
        (RECORD, "history", {"name": "node/n2"}, "history node/n2 --story", ""),
        (RECORD, "history", {"name": "podgroup/nightly"}, "history podgroup/nightly -n lab --story", "cause"),
        (RECORD, "changes", {}, "changes", "hurt"),
        (LENT, "quota", {}, "quota", "total amounts"),
        (LENT, "whatif", {"drain": ["h100-1"]}, "whatif --drain h100-1", "admissions warnings"),
        (
            LENT,
            "whatif",
            {"delete": ["job/research/old"]},
            "whatif --delete job/research/old",
            "admissions warnings",
        ),
        (RECORD, "report", {}, "report", ""),
    ],
)
def test_shared_fields_equal_those_of_the_command(
    ganger: Ganger,
    defaults: dict[str, Any],
    file: Path,
    tool: str,
    arguments: dict[str, Any],
    command: str,
    own: str,
) -> None:
    printed = json.loads(ganger(*command.split(), "--from", str(file), "-o", "json").out)
    with in_process(file) as agent:
        result = agent.ask(tool, **arguments, max_kb=512)
    own_names = {"source", "notes", "summary", "quoted", *own.split()}
    _assert_agrees(result, printed | _rearranged_lists(tool, printed), tool, own_names, defaults)


def _rearranged_lists(tool: str, printed: dict[str, Any]) -> dict[str, Any]:
    """Return the command's lists that the tool has under another name or in another order."""
    match tool:
        case "pending":
            return {"items": [each | {"cause": each["findings"][0]} for each in printed["items"]]}
        case "history":
            life = printed["life"] and printed["life"] | {"longestWaits": printed["life"]["periods"]}
            return {"items": printed["items"][::-1], "life": life}
        case "changes":
            return {"items": printed["operations"]}
        case "quota":
            return {"items": printed["queues"]}
        case "report":
            return {"items": printed["groups"]}
        case "whatif":
            return {"affected": printed["jobs"], "stillWaiting": printed["waitingByCause"]}
        case _:
            return {}


def _saved(folder: Path, *objects: dict[str, Any]) -> Path:
    file = folder / "cluster.json"
    file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    return file


def test_pending_names_a_started_job_with_a_warning_also_if_asked_by_name(folder: Path) -> None:
    job = batch_job("train")
    running = pod("a", job, "Running")
    about = {field: running["metadata"][field] for field in ("name", "namespace", "uid")}
    warning = thing(
        "Event",
        "a.unhealthy",
        involvedObject={"apiVersion": "v1", "kind": "Pod", **about},
        lastTimestamp=rfc3339(parse_rfc3339(CREATED) + 3600 * SECOND),
        type="Warning",
        reason="Unhealthy",
        message="Liveness probe failed",
    )
    with in_process(_saved(folder, NODE, job, running, warning)) as agent:
        answer = agent.ask("pending", name="job/train")
    assert answer["total"] == 0
    assert answer["startedWithWarnings"] == ["Job/team/train"]


def test_whatif_says_that_the_deadline_left_next_runs_untested(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cron_job = new_job("CronJob", schedule="0 0 1 1 *", jobTemplate={"spec": {"template": TEMPLATE}})
    nodes = [NODE["metadata"]["name"]]
    with in_process(_saved(folder, NODE, cron_job)) as agent:
        whole = agent.ask("whatif", cordon=nodes)
        monkeypatch.setattr("ganger.whatif.whatif._SHARE_FOR_NEXT_RUNS", -1)
        cut_off = agent.ask("whatif", cordon=nodes)
    assert "CronJob team/train from starting again" in whole["summary"]
    assert "nextRunsCutOff" not in whole
    assert cut_off["nextRunsCutOff"] is True
