"""The `$ commands` of the pages for operators work, on a real control plane or PostgreSQL if they need one.

No image is built and no kubelet runs. In place of a rollout, the commands of the installed Deployments
run here, with the tokens of their service accounts and an SQLite store.
"""

import json
import os
import re
import shlex
import shutil
import socket
import subprocess
import time
from contextlib import ExitStack
from textwrap import dedent

import pytest

from ganger.testing.manifests import node
from manual.test_commands_on_pages import COMMAND_AND_OUTPUT
from support.api_servers.real_api_server import needs_assets, needs_pod_groups
from support.api_servers.scripted_api_server import write_kubeconfig
from support.api_servers.shared_planes import shared_api_server
from support.commands.deployed import arguments
from support.commands.forking import Forked, search_path
from support.commands.serving import GANGER, TIMEOUT_S
from support.paths import REPO

LIST_RIGHTS_AND_LEASES = "kubectl get clusterroles,clusterrolebindings,roles,rolebindings,leases -A -o name"
needs_helm = pytest.mark.skipif(shutil.which("helm") is None, reason="helm is not installed")


class Terminal(ExitStack):
    """Runs the commands of a page in `folder`. On exit, it ends what runs in the background."""

    def __init__(self, page, folder, server=None):
        super().__init__()
        with socket.create_server(("127.0.0.1", 0)) as free, socket.create_server(("127.0.0.1", 0)) as other:
            self._port, self._second_port = (str(each.getsockname()[1]) for each in (free, other))
        self._replacements = {"8470": self._port, "8480": self._second_port}
        self._folder, self._server, self._started = folder, server, []
        self._environment = {"HOME": str(folder), "PATH": search_path(), "PYTHONPATH": str(REPO)}
        self._environment["KUBECONFIG"] = str(folder / "admin.kubeconfig")
        for name in ("deploy", "examples"):
            (folder / name).symlink_to(REPO / name)
        self.open(page)

    def open(self, page):
        """Go on with `page`, and save the files that it names."""
        self._text = (REPO / "docs" / page).read_text(encoding="utf-8")
        for name, content in re.findall(r"```yaml\n# (\S+)\n(.*?)```", self._text, re.DOTALL):
            (self._folder / name).write_text(content)

    def use_postgres(self, postgres):
        """Let psql and the page's store reach `postgres`, which listens only on a socket in its folder."""
        self._environment |= {"PGHOST": str(postgres.folder), "PGUSER": "postgres"}
        self._environment["PATH"] += f"{os.pathsep}{postgres.programs}"
        self._replacements["@localhost/"] = "@/"

    def follow(self, heading):
        """Run the commands of a section, and compare the outputs that it shows."""
        section = self._text.partition(f"# {heading}\n")[2].partition("\n##")[0]
        section = re.sub("|".join(self._replacements), lambda old: self._replacements[old[0]], section)
        steps = COMMAND_AND_OUTPUT.findall(section)
        assert steps, heading
        for command, shown in steps:
            if command.startswith("docker ") or " port-forward " in command:
                continue
            if " rollout status " in command:
                self._start_deployments()
            elif command.endswith("&"):
                self.start(shlex.split(command)[1:-1])
            elif command in ("kill $!", "kill %1"):
                self._stop(self._started.pop(-1 if command == "kill $!" else 0))
            elif command.startswith("export "):
                exported = self.run(f"{command}; env")
                self._environment |= re.findall(
                    r"^(GANGER_\w+|KUBECONFIG|PGPASSWORD)=(.*)", exported, re.MULTILINE
                )
            elif shown:
                self._expect(command, dedent(shown))
            else:
                self.run(command)

    def run(self, command, *, check=True):
        done = subprocess.run(
            ["bash", "-c", f"exec 2>&1; {command}"],
            cwd=self._folder,
            env=self._environment,
            capture_output=True,
            text=True,
            check=False,
        )
        assert not (check and done.returncode), (command, done.stdout)
        return done.stdout

    def add_node(self, name, gpus):
        self._server.post("/api/v1/nodes", node(name, gpu=gpus))
        self._patch(f"/api/v1/nodes/{name}", {"spec": {"taints": None}})

    def _expect(self, command, shown):
        """Repeat `command` until it prints `shown`: servers and controllers need a moment."""
        pattern, until = ".*?".join(map(re.escape, shown.split("…"))), time.monotonic() + TIMEOUT_S
        while not re.fullmatch(pattern, printed := self.run(command, check=False), re.DOTALL):
            assert time.monotonic() < until, f"$ {command}\n{printed}"
            time.sleep(0.2)
            for pod in self._items("/api/v1/pods?fieldSelector=spec.nodeName!=") if self._server else ():
                path = "/api/v1/namespaces/{namespace}/pods/{name}/status".format(**pod["metadata"])
                self._patch(path, {"status": {"phase": "Running"}})

    def _start_deployments(self):
        (self._folder / "etc/ganger").mkdir(parents=True)
        (self._folder / "etc/ganger/tls").symlink_to(self._folder)
        self.run("ganger db upgrade")
        for deployment in self._items("/apis/apps/v1/namespaces/ganger/deployments"):
            spec = deployment["spec"]["template"]["spec"]
            (home := self._folder / spec["serviceAccountName"]).mkdir()
            user = {"token": self.run(f"kubectl -n ganger create token {home.name}").strip()}
            kubeconfig = write_kubeconfig(home, self._server.url, cluster=self._server.cluster, user=user)
            words = shlex.join(arguments(spec["containers"][0], self._folder))
            for old, new in (("0.0.0.0", "127.0.0.1"), ("8471", 0), ("8470", self._port)):
                words = words.replace(f"={old}", f"={new}")
            self.start(shlex.split(words.replace("$(NAMESPACE)", "ganger")), KUBECONFIG=str(kubeconfig))

    def start(self, words, **variables):
        process = Forked([GANGER, *words], cwd=self._folder, env=self._environment | variables)
        self.callback(self.enter_context(process).kill)
        self._started.append(process)

    def _stop(self, process):
        process.terminate()
        assert process.wait(TIMEOUT_S) == 0

    def _items(self, path):
        return self._server.client.get(path).raise_for_status().json()["items"]

    def _patch(self, path, changes):
        headers = {"Content-Type": "application/merge-patch+json"}
        self._server.client.patch(path, content=json.dumps(changes), headers=headers)


def test_access_page_lets_a_user_read_only_one_namespace(tmp_path):
    with Terminal("access.md", tmp_path) as terminal:
        terminal.follow("Secure a server")


@needs_assets
@needs_helm
def test_operate_page_leads_from_an_empty_cluster_to_the_answer_for_a_team(tmp_path):
    with shared_api_server(tmp_path) as server, Terminal("operate.md", tmp_path, server) as terminal:
        terminal.run("kubectl create namespace team-a")
        terminal.follow("Install")
        terminal.follow("Let users in")
        terminal.open("uninstall.md")
        terminal.follow("With Helm")
        terminal.follow("Remove the users' rights")
        assert "ganger" not in terminal.run(LIST_RIGHTS_AND_LEASES)


@needs_assets
@needs_helm
def test_schedule_page_leads_from_a_trial_to_a_running_gang_and_uninstalls(tmp_path):
    with (
        shared_api_server(tmp_path, controllers="job,garbagecollector") as server,
        Terminal("schedule.md", tmp_path, server) as terminal,
    ):
        terminal.run("kubectl config rename-context real test")
        terminal.add_node("gpu-1", gpus=3)
        terminal.follow("Try it")
        terminal.add_node("gpu-2", gpus=1)
        terminal.follow("Install")
        terminal.open("uninstall.md")
        terminal.follow("Move the jobs to another scheduler")
        terminal.follow("With Helm")
        terminal.follow("Delete the scheduler's Lease")
        assert "ganger" not in terminal.run(LIST_RIGHTS_AND_LEASES)


@needs_pod_groups
def test_schedule_page_starts_a_native_gang_with_the_one_gate_that_it_names(tmp_path):
    with (
        shared_api_server(tmp_path, controllers="job") as server,
        Terminal("schedule.md", tmp_path, server) as terminal,
    ):
        terminal.add_node("gpu-1", gpus=4)
        terminal.start(["--store", "gangs.db", "schedule"])
        terminal.follow("With a native PodGroup")


@needs_assets
@pytest.mark.slow
def test_uninstall_page_removes_all_that_kustomize_installed(tmp_path):
    with (
        shared_api_server(tmp_path, controllers="namespace,pvc-protection") as server,
        Terminal("uninstall.md", tmp_path, server) as terminal,
    ):
        (tmp_path / "my-ganger").mkdir()
        (tmp_path / "my-ganger/kustomization.yaml").write_text("resources: [../deploy/sqlite]")
        assert "persistentvolumeclaim/" in terminal.run("kubectl apply -k my-ganger")
        terminal.follow("With kustomize")
        assert "ganger" not in terminal.run(f"{LIST_RIGHTS_AND_LEASES}; kubectl get namespaces,pvc -A")
        terminal.follow("Delete the namespace")


@needs_assets
def test_serve_page_lets_kubectl_run_two_gangs(tmp_path):
    with Terminal("serve.md", tmp_path) as terminal:
        for heading in ("Start the server", "Point kubectl at the server", "Submit a Job", "Stop the server"):
            terminal.follow(heading)


def test_postgresql_page_leads_to_a_takeover_and_the_database_can_be_deleted(tmp_path, postgres):
    with Terminal("postgresql.md", tmp_path) as terminal:
        terminal.use_postgres(postgres)
        for heading in ("Create the database", "Start two servers", "Stop one of them"):
            terminal.follow(heading)
        terminal.open("uninstall.md")
        terminal.follow("Delete the data")


def test_schedule_page_shows_the_job_that_it_applies():
    _comment, job = (REPO / "examples/gang-job.yaml").read_text().split("\n", 1)
    assert job in (REPO / "docs/schedule.md").read_text(encoding="utf-8")
