"""A redacted log has no uuid of a device, and its selectors select the same devices."""

import json
from io import BytesIO

import pytest

from ganger.exporting.redact import redact_log
from ganger.interpreting.redaction.device_identifiers import UnredactableSelector
from ganger.store.files.importing import import_log
from ganger.worker.cluster import Cluster
from support.objects import devices
from support.running.observed import added, observed

UUIDS = ("GPU-5ec2e7aa-0000", "MIG-5ec2e7bb-1111", "GPU-5ec2e7cc-2222")
OWN = f'device.attributes["{devices.DRIVER}"]'


def cluster_with(expression):
    cards = [
        devices.device(f"d{number}", attributes={"uuid": {"string": uuid}, "model": {"string": "a100"}})
        for number, uuid in enumerate(UUIDS)
    ]
    claim = devices.claim("c", devices.request(selectors=[{"cel": {"expression": expression}}]))
    claim["metadata"]["namespace"] = "default"
    objects = [devices.pool(cards), claim]
    for number, each in enumerate(objects):
        each["metadata"]["uid"] = f"u{number}"
    return objects


def redact(folder, objects):
    file = BytesIO()
    with observed(folder, added(*objects), listed=True) as cluster:
        redact_log(cluster.log, file, codes={}, spool=BytesIO)
    return file.getvalue(), cluster.clock


def selected(pool, claim):
    """Ask the allocator about each device alone."""
    (request,) = claim["spec"]["devices"]["requests"]
    asking = devices.claim("c", devices.request(selectors=request["exactly"]["selectors"]))
    searches = (
        devices.search(devices.device_objects(devices.pool([each]), asking))
        for each in pool["spec"]["devices"]
    )
    return [(devices.outcome(each) or "").startswith("r0=") for each in searches]


@pytest.mark.parametrize(
    ("expression", "wanted"),
    [
        (f'{OWN}.uuid == "{UUIDS[1]}"', [False, True, False]),
        (f"'{UUIDS[0]}' != {OWN}.uuid && {OWN}.model == 'a100'", [False, True, True]),
        (f"{OWN}['uuid'] in ['{UUIDS[2]}', 'GPU-5ec2e7-gone']", [False, False, True]),
        (f'has({OWN}.uuid) && {OWN}.uuid.startsWith("GPU-")', [True, False, True]),
        (f'cel.bind(g, {OWN}, !(g.uuid == "{UUIDS[0]}" || "{UUIDS[1]}" == g.uuid))', [False, False, True]),
        (f'"uuid" in {OWN}', [True, True, True]),
    ],
)
def test_a_selector_on_uuids_selects_the_same_devices_without_them(
    tmp_path, sqlite_store, expression, wanted
):
    objects = cluster_with(expression)
    text, clock = redact(tmp_path, objects)
    assert b"5ec2e7" not in text

    import_log(sqlite_store, "shared", BytesIO(text))
    stored = Cluster.open(sqlite_store, "shared", clock=clock).state.other_objects
    shown = [
        json.loads(bytes(each.body))
        for kind in ("ResourceSlice", "ResourceClaim")
        for each in stored[kind].values()
    ]
    assert selected(*shown) == selected(*objects) == wanted


@pytest.mark.parametrize(
    "use", ['.startsWith("GPU-5e")', '.matches("5ec2")', ' == "GPU-" + "5ec2"', ' < "H"']
)
def test_a_selector_that_computes_with_a_uuid_is_refused(tmp_path, use):
    with pytest.raises(UnredactableSelector, match="identifies a device"):
        redact(tmp_path, cluster_with(f"{OWN}.uuid{use}"))
