"""The manifests of deploy/ fit the command and each other."""

import os
import re
from pathlib import Path
from typing import Any

import click
import pytest

from ganger.cli.root_command import ganger
from ganger.domain.scheduler_version import VERSION
from support.commands.deployed import (
    POSTGRESQL,
    REPO,
    SCHEDULER,
    SQLITE,
    VARIANTS,
    arguments,
    containers,
    deployed,
    mount_certificate,
)

PAGES = "".join((REPO / "docs" / name).read_text() for name in ("operate.md", "upgrade.md"))
OVERLAY, OPENSHIFT, RESTORE = re.findall(r"```yaml\n((?:resources|patches):.*?)```", PAGES, re.DOTALL)
each_recorder = pytest.mark.parametrize("folder", VARIANTS, ids=lambda folder: folder.name)
each_variant = pytest.mark.parametrize("folder", [*VARIANTS, SCHEDULER], ids=lambda folder: folder.name)


def _parsed(words: list[str]) -> dict[str, Any]:
    """The options of the command in `words`. Raises UsageError."""
    context = click.Context(ganger, **ganger.context_settings)  # a command keeps its first help option
    while isinstance(context.command, click.Group):
        name, command, words = context.command.resolve_command(context, words)
        assert command is not None
        context = command.make_context(name, list(words), context)
    return context.params


@pytest.mark.slow
@each_variant
def test_container_ports_and_probes_match_the_command_arguments(folder: Path, tmp_path: Path) -> None:
    mount_certificate(tmp_path)
    for _, container in containers(folder):
        given = _parsed(arguments(container, tmp_path))
        listening = {
            name: given[f"{prefix}port"]
            for name, prefix in (("https", ""), ("metrics", "metrics_"))
            if given.get(f"{prefix}host") == "0.0.0.0"
        }
        assert {port["name"]: port["containerPort"] for port in container.get("ports", ())} == listening
        for probe in (value["httpGet"] for key, value in container.items() if key.endswith("Probe")):
            assert probe["port"] in listening
            assert (probe.get("scheme") == "HTTPS") == (probe["port"] == "https")


@pytest.mark.slow
@each_variant
def test_service_selects_a_read_only_server_with_auth_and_tls(folder: Path, tmp_path: Path) -> None:
    mount_certificate(tmp_path)
    selector = deployed("Service", folder)["ganger"]["spec"]["selector"].items()
    (server,) = [
        each
        for pod, each in containers(folder)
        if selector <= pod["metadata"]["labels"].items() and "ports" in each
    ]
    given = _parsed(arguments(server, tmp_path))
    assert (given["auth"], given["read_only"]) == ("kubernetes", True)
    assert given["tls_cert"] is not None
    assert given["allowed_hosts"] == ("ganger.ganger.svc",)


@pytest.mark.slow
@each_variant
def test_each_service_account_has_the_roles_of_its_command(folder: Path) -> None:
    needs = {
        "record": ["ganger-recorder"],
        "schedule": ["ganger-recorder", "ganger-scheduler"],
        "--auth=kubernetes": ["system:auth-delegator"],
    }
    bound = {
        (subject["namespace"], subject["name"], binding["roleRef"]["name"])
        for binding in deployed("ClusterRoleBinding", folder).values()
        for subject in binding["subjects"]
    }
    assert bound == {
        ("ganger", pod["spec"]["serviceAccountName"], role)
        for pod, container in containers(folder)
        for word in needs.keys() & container["args"]
        for role in needs[word]
    }
    assert {account for _, account, _ in bound} == deployed("ServiceAccount", folder).keys()


@each_variant
def test_containers_use_the_current_image_and_restricted_security_context(folder: Path) -> None:
    for pod, container in containers(folder):
        assert container["image"] == f"ganger:{VERSION}"
        assert (pod["spec"]["securityContext"] | container["securityContext"]).items() >= {
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"]},
            "readOnlyRootFilesystem": True,
            "runAsNonRoot": True,
            "seccompProfile": {"type": "RuntimeDefault"},
        }.items()


@each_recorder
def test_the_schema_is_upgraded_while_no_recorder_runs(folder: Path) -> None:
    spec = deployed("Deployment", folder)["ganger-recorder"]["spec"]
    assert (spec["replicas"], spec["strategy"]["type"]) == (1, "Recreate")
    assert [each["args"] for each in spec["template"]["spec"]["initContainers"]] == [
        ["db", "upgrade", "--schema-only"]
    ]


def test_two_schedulers_replace_the_recorder() -> None:
    found = deployed("Deployment", SCHEDULER)
    assert found.keys() == {"ganger-scheduler", "ganger-server"}
    spec = found["ganger-scheduler"]["spec"]
    assert (spec["replicas"], spec["strategy"]["type"]) == (2, "Recreate")


@pytest.mark.slow(one_in=3)
@each_variant
def test_documented_kustomize_overlay_builds_and_sets_the_image(folder: Path, tmp_path: Path) -> None:
    _write_overlay(OVERLAY, folder, tmp_path)
    assert {each["image"] for _, each in containers(tmp_path)} == {f"registry.example.com/ganger:{VERSION}"}


def test_the_patch_of_the_docs_gives_all_containers_the_restored_store(tmp_path: Path) -> None:
    _write_overlay(OVERLAY + RESTORE, SQLITE, tmp_path)
    restored = {"name": "GANGER_STORE", "value": "/var/lib/ganger/restored.db"}
    assert [restored in each["env"] for _, each in containers(tmp_path)] == [True, True]


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("folder", "patch"),
    [(POSTGRESQL, ""), (SCHEDULER, ""), (SQLITE, OPENSHIFT)],
    ids=["deploy", "scheduler", "sqlite"],
)
def test_manifests_for_openshift_set_no_run_as_user_or_fs_group(
    folder: Path, patch: str, tmp_path: Path
) -> None:
    _write_overlay(OVERLAY + patch, folder, tmp_path)
    contexts = [each["securityContext"] for pod, one in containers(tmp_path) for each in (pod["spec"], one)]
    assert {key for each in contexts for key in each} & {"runAsNonRoot", "runAsUser", "fsGroup"} == {
        "runAsNonRoot"
    }


def _write_overlay(text: str, base: Path, folder: Path) -> None:
    (folder / "kustomization.yaml").write_text(text.replace("../deploy", os.path.relpath(base, folder)))


def test_the_commands_of_the_docs_parse() -> None:
    commands = re.findall(r"(?:-- |`|\n    )ganger (?:--store \S+ )?([^`<>\n]+)", PAGES)
    assert len(commands) > 3
    for command in commands:
        _parsed(command.split())
