"""Bad requests beside good ones: each has its own answer, and the good ones are done."""

import copy
import json
from random import Random
from typing import Any, Final

import httpx2

from ganger.testing.manifests import Manifest, group, node, pod
from support.commands.serving import TIMEOUT_S, Server
from support.soak.acknowledged import Acknowledged
from support.soak.clients import groups_path, pods_path, writing
from support.soak.harness import PATIENCE_S, Harness

_POD: Final = pod(
    "",
    cpu="1",
    group="g",
    labels={"app": "x"},
    ports=[{"containerPort": 80, "hostPort": 80, "protocol": "TCP"}],
    nodeSelector={"zone": "a"},
    tolerations=[{"key": "k", "operator": "Equal", "value": "v", "effect": "NoExecute"}],
    topologySpreadConstraints=[
        {
            "maxSkew": 1,
            "topologyKey": "zone",
            "whenUnsatisfiable": "DoNotSchedule",
            "labelSelector": {"matchExpressions": [{"key": "app", "operator": "In", "values": ["x"]}]},
        }
    ],
)
_METADATA: Final = b'{"metadata":{"name":"bad","annotations":{"x":%s}}}'
BODIES: Final[dict[str, bytes]] = {
    "half of a surrogate pair": _METADATA % rb'"\ud800"',
    "a NUL": _METADATA % rb'"\u0000"',
    "bytes that are no UTF-8": _METADATA % b'"\xff\xfe"',
    "a number without an end": _METADATA % (b"9" * 5_000),
    "no number": _METADATA % b"NaN",
    "a deep list": b"[" * 100_000,
    "a deep object": b'{"a":' * 10_000,
    "many anchors": b"\n".join(b"a%d: &a%d 1" % (n, n) for n in range(2_000)),
    "aliases of aliases": b"a: &a [x,x,x,x,x,x,x,x,x]\n"
    + b"".join(b"%c: &%c [%s]\n" % (n + 1, n + 1, b",".join([b"*%c" % n] * 9)) for n in range(97, 106)),
    "an alias of itself": b"a: &a [*a]",
    "nothing": b"",
    "a list": b"[]",
    "text": b'"metadata"',
}
VALUES: Final = (
    *(None, "", "\0", "é", "a/b/c", "x" * 300, "NaN", "1Ei", "-1", "9" * 30, "9999-12-31T23:59:59Z"),
    *(0, -1, 2**31, 2**63, 1.5, 1e300, True, [], {}, [None], {"": ""}, {"a": None}),
)
READS: Final = (
    *("/api/v1/pods", "/api/v1/nodes", "/api/v1/events", "/metrics", "/readyz", "/ui", "/ui/nodes"),
    *("/ganger/v1/queue", "/ganger/v1/quota", "/ganger/v1/state", "/ganger/v1/attempts"),
)
PATCHES: Final = ("application/merge-patch+json", "application/strategic-merge-patch+json")
TYPES: Final = ("application/json", "application/yaml", "application/merge-patch+json", "text/plain", "")


def run(harness: Harness) -> None:
    """Every bad body in every type, beside writers of good ones."""
    store, acknowledged = harness.new_file_store(), Acknowledged()
    with harness.serving(store) as server:
        for _ in harness.rounds():
            with writing(server, acknowledged, harness.random, writers=8):
                send_bodies(harness, server)
                send_objects(harness, server)
                acknowledged.wait_for(100, PATIENCE_S)
    refused = {status: n for status, n in acknowledged.answers.items() if status >= 400}
    harness.figures.check(not refused, f"good requests were refused: {refused}")
    harness.check(store, acknowledged)


def send_bodies(harness: Harness, server: Server, types: tuple[str, ...] = TYPES) -> None:
    """Bodies that are no objects are refused, in whatever type."""
    with httpx2.Client(base_url=server.url, timeout=TIMEOUT_S) as http:
        for what, body in BODIES.items():
            for method in ("POST", "PATCH"):
                for media_type in types:
                    path = pods_path("default") + ("/bad" if method == "PATCH" else "")
                    status, told = _send(http, method, path, body, media_type)
                    refused = 400 <= status < 500
                    harness.figures.check(refused, f"{method} of {what} as {media_type!r}: {status} {told}")


def send_objects(harness: Harness, server: Server, number: int = 200) -> None:
    """Objects with one wrong value are taken or refused, and all that is there can be read."""
    chance = harness.random
    with httpx2.Client(base_url=server.url, timeout=TIMEOUT_S) as http:
        for _ in range(number):
            name = f"x{chance.randrange(20)}"
            path, manifest = chance.choice(
                [
                    (pods_path("default"), _POD),
                    (groups_path("default"), group("", 2)),
                    ("/api/v1/nodes", node("", gpu=1)),
                ]
            )
            body = json.dumps(_with_one_bad_value(manifest | {"metadata": {"name": name}}, chance)).encode()
            method = chance.choice(["POST", "POST", "PUT", "PATCH", "DELETE"])
            media_type = chance.choice(PATCHES) if method == "PATCH" else "application/json"
            if method != "POST":
                path += f"/{name}"
            for request in ((method, path, body, media_type), ("GET", chance.choice(READS), b"", "")):
                status, told = _send(http, *request)
                harness.figures.check(0 < status < 500, f"{request}: {status} {told}")


def _send(http: httpx2.Client, method: str, path: str, body: bytes, media_type: str) -> tuple[int, str]:
    """Status and text of the answer; status 0 if there is none."""
    try:
        reply = http.request(method, path, content=body, headers={"Content-Type": media_type})
    except httpx2.TransportError as error:
        return 0, str(error)
    return reply.status_code, reply.text


def _with_one_bad_value(manifest: Manifest, chance: Random) -> Manifest:
    whole = copy.deepcopy(manifest)
    inside: Any = whole
    while True:
        key = chance.choice(list(inside) if isinstance(inside, dict) else range(len(inside)))
        if not isinstance(inside[key], dict | list) or not inside[key] or chance.random() < 0.2:
            inside[key] = chance.choice(VALUES)
            return whole
        inside = inside[key]
