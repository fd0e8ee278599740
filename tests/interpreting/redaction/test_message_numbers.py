"""A redacted message keeps a number only where it is known to be a count or a quantity."""

import re
from collections import defaultdict

import msgspec
import pytest

from ganger.domain.events import ObjectObserved, VerdictObserved
from ganger.interpreting.observing.read_redactor import ReadRedactor
from ganger.interpreting.redaction.pseudonyms import Pseudonyms


def redacted_numbers(message: str) -> list[str]:
    verdict = VerdictObserved(
        condition="Admitted", reason="Pending", message=message, scheduler="", since=0, subject="", uid=""
    )
    redacted = ReadRedactor(Pseudonyms(defaultdict(lambda: "x")), {}).redact_payload(verdict)
    assert isinstance(redacted, VerdictObserved)
    return re.findall(r"\d+", redacted.message)


@pytest.mark.parametrize(
    "message",
    [
        "denied: account=123456789012",
        "denied: account: 4711 is not allowed",
        "call +1 (415) 555 0134, or 030/12345",
        "account 1234-5678-9012, card 4111 1111 1111 1111",
        "uid=1000 gid: 100, user 501",
        "dial tcp 10.0.0.7:8443: port 22",
        "project 123456789012M, 4711k, 4711m, 5551234h, 5551234s, 12h34m5678s, 123456789012Gi, v1.23456",
        "at 48.1371 11.5754",
        "requested: account=123456789012",
        "account 123456789012 pods",
        "account 1234-5678 nodes",
        "exit code 123456789012",
        "code 4711",
        "Xid on GPU: 1324021012345, account=123456789012 (GB), account=47110 Failed",
        "employee 482913 required, account 123456789012 more needed",
        ", requested: " + "a=11" * 100,
        "accounts[123456789012]",
    ],
)
def test_a_number_that_can_identify_someone_is_hidden(message: str) -> None:
    assert redacted_numbers(message) == []


@pytest.mark.parametrize(
    "message",
    [
        "0/15000 nodes are available: 12000 Insufficient cpu, 3000 cannot allocate all claims.",
        "pod didn't trigger scale-up: 1 in backoff after failed scale-up, 2 max node group size reached",
        "pod triggered scale-up: [{gpu 0->2 (max: 8)}]",
        "exceeded quota: q, requested: pods=1,cpu=500m, used: pods=9,cpu=2, limited: pods=9,cpu=2",
        "podsets requests (1500m) + current podset request (1) > maximum capacity (68719476736)",
        "insufficient unused quota for memory in flavor a, 100G more needed",
        "minCount (4) cannot be satisfied: 3 scheduled, 0 remaining",
        "pod group is not ready, 3 Pending, 3 minAvailable; Pending: 1 Schedulable, 2 Unschedulable",
        "Resources were found for 1 pods while 2 are required",
        "Requested: 8, Available: 7",
        "Pod: a.b exited with code 137",
        "back-off 5m0s restarting failed container",
        "spec.containers[0].resources.requests: must be less than or equal to cpu limit of 500m",
    ],
)
def test_counts_and_quantities_stay(message: str) -> None:
    assert redacted_numbers(message) == re.findall(r"\d+", message)


def test_a_known_message_does_not_keep_its_other_numbers() -> None:
    assert redacted_numbers("0/3 nodes are available: 3 denied for account: 4711 on port=80") == [
        "0",
        "3",
        "3",
    ]


def test_user_and_group_ids_show_only_whether_they_are_root() -> None:
    context = {"runAsUser": 4711, "runAsGroup": 0, "fsGroup": 4712, "supplementalGroups": [4713]}
    pod_spec = {
        "securityContext": context,
        "containers": [{"name": "a", "securityContext": {"runAsUser": 4714}}],
    }
    job = {"metadata": {"name": "j", "namespace": "n"}, "spec": {"template": {"spec": pod_spec}}}
    observed = ObjectObserved(
        about=(), key="n/j", kind="Job.batch", uid="u", object=msgspec.Raw(msgspec.json.encode(job))
    )
    redacted = ReadRedactor(Pseudonyms(defaultdict(lambda: "x")), {}).redact_payload(observed)
    text = msgspec.json.encode(redacted)
    assert b"471" not in text
    assert b'"runAsGroup":0,"runAsUser":1' in text
