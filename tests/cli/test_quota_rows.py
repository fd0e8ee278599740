"""The table of `ganger quota` omits empty rows, and its JSON keeps them."""

import json
from pathlib import Path

EXAMPLE = Path(__file__).resolve().parents[2] / "examples" / "clusters" / "kueue-lent.json"
UNUSED = "example.com/fpga"


def test_a_resource_without_quota_or_use_is_only_in_the_json(ganger, folder):
    listed = json.loads(EXAMPLE.read_text())
    queue = next(each for each in listed["items"] if each["kind"] == "ClusterQueue")
    group = queue["spec"]["resourceGroups"][0]
    group["coveredResources"].append(UNUSED)
    group["flavors"][0]["resources"].append({"name": UNUSED, "nominalQuota": "0"})
    (folder / "dump.json").write_text(json.dumps(listed))

    table = ganger("quota", "-f", "dump.json").out
    queues = json.loads(ganger("quota", "-f", "dump.json", "-o", "json").out)["queues"]

    assert table == ganger("quota", "-f", str(EXAMPLE)).out
    assert UNUSED in {row["resource"] for each in queues for row in each["figures"]}
