"""simulate with --policy or --config: the log has the choice, and a bad one leaves no store."""

import json
from pathlib import Path

import pytest

from support.commands.cli_world import Ganger

HEAD = "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n"


@pytest.fixture(autouse=True)
def trace(folder: Path) -> None:
    """A large job and then a small one wait for the only node."""
    (folder / "trace").mkdir()
    (folder / "trace" / "nodes.csv").write_text(
        "name,cpu_milli,memory_mib,gpu,gpu_model,origin\nn1,96000,1024000,8,A100,trace\n"
    )
    (folder / "trace" / "jobs.csv").write_text(
        "job,submit_s,duration_s,pods,min_count,cpu_milli,memory_mib,gpu,gpu_milli,gpu_model,queue,class,state\n"
        "first,0,600,2,2,1000,1024,4,1000,,,,done\n"
        "large,60,100,2,2,1000,1024,4,1000,,,,done\n"
        "small,90,100,2,2,1000,1024,1,1000,,,,done\n"
    )


@pytest.mark.parametrize(
    ("words", "logged", "order"),
    [
        pytest.param(["--policy", "gpu"], {}, ["first", "small", "large"], id="policy"),
        pytest.param(["--config", "own.yaml"], {"order": "oldest"}, ["first", "large", "small"], id="config"),
    ],
)
def test_chosen_policy_is_logged_sets_the_job_order_and_replays(
    folder: Path, ganger: Ganger, words: list[str], logged: dict[str, str], order: list[str]
) -> None:
    (folder / "own.yaml").write_text(f"{HEAD}ganger: {{policy: gpu, order: oldest}}\n")
    assert ganger("simulate", "trace", *words).code == 0

    ganger("log", "export", "whole.log")
    events = [json.loads(line)["event"] for line in (folder / "whole.log").read_text().splitlines()[1:]]
    settings = [each["payload"]["gpu"] for each in events if each["type"] == "SchedulerConfigured"]
    assert settings == [logged | {"releaseShortGangAuto": True}]
    bound = [
        each["payload"]["group"].removeprefix("default/") for each in events if each["type"] == "PodBound"
    ]
    assert list(dict.fromkeys(bound)) == order
    assert ganger("replay").code == 0


@pytest.mark.parametrize(
    ("words", "error"),
    [
        pytest.param(["--config", "bad.yaml"], 'holdAfter: Invalid value: "-1h"', id="bad file"),
        pytest.param(["--config", "none.yaml"], "none.yaml does not exist", id="no file"),
        pytest.param(["--policy", "fifo"], "'fifo' is not one of", id="unknown policy"),
        pytest.param(["--policy", "gpu", "--config", "bad.yaml"], "not both", id="both"),
    ],
)
def test_invalid_policy_or_config_fails_without_creating_a_store(
    folder: Path, ganger: Ganger, words: list[str], error: str
) -> None:
    (folder / "bad.yaml").write_text(f"{HEAD}ganger: {{policy: gpu, holdAfter: -1h}}\n")
    result = ganger("simulate", "trace", *words)

    assert (result.code, result.out) == (2, "")
    assert error in result.err
    assert {each.name for each in folder.iterdir()} == {"bad.yaml", "trace"}
