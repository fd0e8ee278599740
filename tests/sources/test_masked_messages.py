"""Neither a log nor a dump has the commands and secrets that messages quote."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.interpreting.workloads.message_masking import mask_message
from sources.test_dumped_fields import log_of, save
from support.objects.saved import saved_cluster, saved_names

HOOK = (
    'Exec lifecycle hook ([{0}]) for Container "c" in Pod "p_n(u)" failed - '
    "error: command '{0}' exited with 1: "
)
FORMS = [
    (HOOK.format("sh -c login hunter2"), HOOK.format("...")),
    (HOOK.format("sh -c [ -f a ]) && echo 'a' exited with\nhunter2"), HOOK.format("...")),
    ("Exec lifecycle hook ([sh -c login hunter2", "Exec lifecycle hook ([..."),
    (
        'HTTP lifecycle hook (/up?hunter2) for Container "c" failed - error: Get "http://h/up?hunter2": EOF',
        'HTTP lifecycle hook (/up?...) for Container "c" failed - error: Get "http://h/up?***": EOF',
    ),
    (
        r'Liveness probe failed: command "sh -c \"ping hunter2\"" timed out',
        'Liveness probe failed: command "..." timed out',
    ),
    (
        'Startup probe failed: command timed out: "redis-cli -a hunter2" timed out after 1s',
        'Startup probe failed: command timed out: "..." timed out after 1s',
    ),
    (
        'Readiness probe failed: Get "http://[fd00::1]:80/h?k=a hunter2&b=c": connection refused',
        'Readiness probe failed: Get "http://[fd00::1]:80/h?k=***": connection refused',
    ),
    (r'desc = "Get \"https://s3/x?sig=hunter2\": EOF"', r'desc = "Get \"https://s3/x?sig=***\": EOF"'),
    (
        'Readiness probe failed: Get "/login?hunter2": stopped after 10 redirects',
        'Readiness probe failed: Get "/login?...": stopped after 10 redirects',
    ),
    (
        'spec.template: Invalid value: core.PodTemplateSpec{Args:[]string{"hunter2"}}: field is immutable',
        "spec.template: Invalid value: core.PodTemplateSpec{...}: field is immutable",
    ),
    (
        'spec.template: Invalid value: {"Spec":{"Containers":[{"Env":[{"Value":"hunter2',
        "spec.template: Invalid value: {...",
    ),
    ("arguments: -o user=a,pass=hunter2,ro //h/x", "arguments: -o user=a,pass=***,ro //h/x"),
    ("cannot reach https://bob:hunter2@s3/x: EOF", "cannot reach https://bob:***@s3/x: EOF"),
    ("cannot reach redis://:a/b@hunter2@db", "cannot reach redis://:***@db"),
    ("cannot clone 'https://hunter2@git/x'", "cannot clone 'https://***@git/x'"),
    ("arguments: -o user=a,password=hunter2,ro //h/x", "arguments: -o user=a,password=***,ro //h/x"),
    ('exec: "/hunter2": stat /hunter2: no such file', 'exec: "...": stat ...: no such file'),
    (r'exec: "sh -c \"a\": hunter2": not found', 'exec: "...": not found'),
    ("error: command 'mount hunter2' failed: no route", "error: command '...' failed: no route"),
    ('arguments: --api-key="a hunter2" /mnt', "arguments: --api-key=*** /mnt"),
    (r"exec: \"hunter2\": executable file not found", 'exec: "...": executable file not found'),
    (
        "executable file `hunter2` not found in $PATH",
        "executable file `...` not found in $PATH",
    ),
]


@pytest.mark.parametrize(("message", "masked"), FORMS)
def test_a_message_loses_its_secret_and_keeps_its_cause(message, masked):
    assert mask_message(message) == masked
    assert mask_message(masked) == masked


@pytest.mark.parametrize(
    "message",
    [
        'failed calling webhook "w": Post "https://w.ns.svc:443/validate?timeout=10s": no endpoints',
        'Get "http://10.0.0.1:8080/healthz": dial tcp 10.0.0.1:8080: connect: connection refused',
        'Head "https://registry:5000/v2/a/manifests/sha256:ab": not found',
        "initializing source docker://registry:5000/a@sha256:ab: manifest unknown",
        "cannot reach http://10.0.0.1:80: EOF",
        "exceeded quota: q, requested: secrets=1,example.com/token=1, used: secrets=2",
        'secret "token" not found',
        "arguments: -o bypass=1",
        'spec.template: Invalid value: "object": the queue is missing',
    ],
)
def test_a_message_without_a_secret_stays(message):
    assert mask_message(message) == message


@given(st.text(), st.text())
def test_any_command_of_a_hook_is_hidden(before, after):
    assert "hunter2" not in mask_message(HOOK.format(f"{before}hunter2{after}"))


def test_the_messages_of_all_kinds_are_masked_in_a_dump_and_a_log(tmp_path):
    def plant(value):
        if isinstance(value, list):
            return [plant(each) for each in value]
        if not isinstance(value, dict):
            return value
        said = {
            name: f"{value[name]} https://bob:hunter2@s3" for name in ("message", "note") if name in value
        }
        return {name: plant(each) for name, each in value.items()} | said

    richest = {}
    for each in sorted((each for name in saved_names() for each in saved_cluster(name)), key=count_messages):
        richest[each["apiVersion"], each["kind"], each.get("reason")] = each
    whole, dump = save(tmp_path, plant(list(richest.values())))
    for text in (dump.read_text(), str(log_of(whole))):
        assert "hunter2" not in text
        assert text.count("bob:***@s3") > 5


def count_messages(manifest):
    return json.dumps(manifest).count('"message"')
