"""The example of docs/reference/volumes-and-devices.md ends as the page says."""

import re
from pathlib import Path

from support.commands.walkthrough import not_printed, run_page
from support.paths import REPO

PAGE = REPO / "docs/reference/volumes-and-devices.md"


def test_the_gang_waits_until_the_notebook_is_deleted(tmp_path: Path) -> None:
    told = run_page(PAGE, tmp_path, "claims")
    refused, _ = (each for each in told if each.command == "ganger why podgroup/train")
    assert [each for each in told if each.code != 0] == [refused]
    assert not_printed(refused, "volume disk-a", "is in zone a") == []
    (shown,) = re.findall(r"```text\n(.*?)```", PAGE.read_text(encoding="utf-8"), flags=re.DOTALL)
    answer, _, _details = refused.output.partition("\n\n")
    assert " ".join(answer.split()).endswith(" ".join(shown.split()))
