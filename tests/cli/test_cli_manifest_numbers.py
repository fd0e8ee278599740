"""Numbers in manifest files are read as kubectl sends them."""

import json
from pathlib import Path

from support.commands.cli_world import Ganger
from support.objects.build import pod


def test_a_whole_number_may_have_a_point_but_no_fraction(ganger: Ganger, folder: Path) -> None:
    for name, seconds in (("whole", 2.0), ("half", 2.5)):
        manifest = pod(name)
        manifest["spec"]["activeDeadlineSeconds"] = seconds
        (folder / f"{name}.json").write_text(json.dumps(manifest))
    assert ganger("apply", "-f", "whole.json").code == 0
    assert json.loads(ganger("get", "pod", "whole", "-o", "json").out)["spec"]["activeDeadlineSeconds"] == 2
    assert "2.5" in ganger.error("apply", "-f", "half.json")
