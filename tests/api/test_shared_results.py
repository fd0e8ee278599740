"""Readers with equal rights share the diagnosis of all jobs, on the first page and in `GET /why`."""

import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
import yaml

from ganger.api import shared_results
from ganger.api.concurrency_limits import ConcurrencyLimit
from ganger.api.routers import why
from ganger.api.shared_results import MAX_AGE_US, REUSE_FACTOR
from ganger.domain.kube.times import SECOND
from support.commands.serving import TIMEOUT_S
from support.objects.build import pod
from support.pages.html_pages import Page
from support.running.api_world import CORE, GANGER_V1, Api
from support.running.tokens import bearer, require_tokens, token_of

WHY = f"{GANGER_V1}/why"
ROUTES = ["/ui", WHY]
WITH_NAMESPACE = [*ROUTES, *(f"{each}?namespace=red" for each in ROUTES)]


@dataclass
class Checks:
    """Counts the diagnoses of a server. Each takes a second of its steady clock."""

    api: Api
    count: int = 0
    steady_us: int = 0
    during: Callable[[], object] = field(default=lambda: None)

    def pass_time(self, length_us: int) -> None:
        self.steady_us += length_us
        self.api.clock.advance_to(self.api.clock.now() + length_us)

    def add_job(self, name: str, namespace: str = "red") -> None:
        self.api.served.requests.cluster.apply([pod(name, cpu="1", namespace=namespace)])

    def load(self, path: str, user: str = "") -> str:
        return self.api.client.get(path, headers=bearer(user) if user else {}).raise_for_status().text


@pytest.fixture
def checks(api: Api, monkeypatch: pytest.MonkeyPatch) -> Checks:
    checks, diagnose = Checks(api), why.unstarted_jobs_overview

    def count_and_diagnose(*given: Any, **named: Any) -> Any:
        checks.count += 1
        jobs = diagnose(*given, **named)
        checks.during()
        checks.pass_time(SECOND)
        return jobs

    monkeypatch.setattr(why, "unstarted_jobs_overview", count_and_diagnose)
    api.clusters.results.now_us = lambda: checks.steady_us
    api.clusters.results.reuse_factor = REUSE_FACTOR
    checks.add_job("red-job")
    checks.add_job("blue-job", "blue")
    return checks


@pytest.mark.parametrize("path", WITH_NAMESPACE)
def test_unchanged_log_is_diagnosed_once_in_a_while(checks: Checks, path: str) -> None:
    for length_us, count in ((0, 1), (5 * SECOND, 1), (MAX_AGE_US, 2)):
        checks.pass_time(length_us)
        assert "red-job" in checks.load(path)
        assert checks.count == count


def test_page_of_an_unchanged_log_shows_the_time_of_its_check(checks: Checks) -> None:
    checks.load("/ui")
    checks.pass_time(MAX_AGE_US - 2 * SECOND)
    html = checks.load("/ui")
    assert "The jobs were checked at 1 Jan 00:00:00 UTC." in Page(html).text
    assert "data-behind" not in html


def test_waits_grow_while_a_diagnosis_is_reused(checks: Checks) -> None:
    checks.load("/ui")
    checks.pass_time(41 * SECOND)
    assert " 42s is the longest wait" in Page(checks.load("/ui")).text
    assert checks.count == 1


def test_page_of_a_changed_log_says_what_it_lacks_until_it_is_checked_again(checks: Checks) -> None:
    checks.load("/ui")
    checks.add_job("newcomer")
    html = checks.load("/ui")
    assert "The jobs were checked at 1 Jan 00:00:00 UTC, before the last event of the log." in Page(html).text
    assert ("data-behind" in html, "newcomer" in html, checks.count) == (True, False, 1)
    checks.pass_time(REUSE_FACTOR * SECOND)
    html = checks.load("/ui")
    assert ("data-behind" in html, "newcomer" in html, checks.count) == (False, True, 2)


def test_older_page_does_not_say_that_all_is_well(checks: Checks) -> None:
    checks.api.client.delete(f"{CORE}/namespaces/red/pods/red-job").raise_for_status()
    assert 'class="good"' in checks.load("/ui?namespace=red")
    checks.add_job("newcomer")
    assert 'class="good"' not in checks.load("/ui?namespace=red")


@pytest.mark.parametrize("path", [WHY, f"{WHY}?namespace=red", "/ui?check=all"])
def test_answer_has_what_its_reader_has_just_written(checks: Checks, path: str) -> None:
    checks.load("/ui")
    checks.load(path)
    checks.add_job("newcomer")
    assert "newcomer" in checks.load(path)


@pytest.mark.parametrize("path", ROUTES)
def test_other_moments_and_namespaces_have_their_own_results(checks: Checks, path: str) -> None:
    for query, has_blue in (
        ("", True),
        ("at=1", False),
        ("at=2", True),
        ("namespace=red", False),
        ("", True),
    ):
        assert ("blue-job" in checks.load(f"{path}?{query}")) == has_blue


@pytest.mark.parametrize("path", ROUTES)
def test_only_equal_rights_share_a_result(checks: Checks, tmp_path: Path, path: str) -> None:
    every = {"namespaces": ["*"]}
    users = {"root": every, "admin": every, "ada": {"namespaces": ["red"]}, "bo": {"namespaces": ["blue"]}}
    require_tokens(checks.api, tmp_path, **users)
    both = ["red-job", "blue-job"]
    jobs = {"ada": ["red-job"], "root": both, "bo": ["blue-job"], "admin": both}
    for user in [*jobs, *jobs]:
        text = checks.load(path, user)
        assert [name for name in both if name in text] == jobs[user]
    assert checks.count == 3


@pytest.mark.parametrize("path", ROUTES)
@pytest.mark.parametrize("first", [["*"], ["red", "blue"], ["blue"]])
def test_other_token_of_the_same_user_gets_a_result_for_its_own_rights(
    checks: Checks, tmp_path: Path, path: str, first: list[str]
) -> None:
    require_tokens(checks.api, tmp_path, ada={"namespaces": ["red"]})
    tokens = [
        {"user": "ada", "token": token_of("first"), "namespaces": first},
        {"user": "ada", "token": token_of("second"), "namespaces": ["red"]},
    ]
    (tmp_path / "tokens.yaml").write_text(yaml.safe_dump({"tokens": tokens}))
    assert "blue-job" in checks.load(path, "first")
    text = checks.load(path, "second")
    assert ("red-job" in text, "blue-job" in text, checks.count) == (True, False, 2)


@pytest.mark.parametrize(("path", "count"), [("/ui", 1), (WHY, 2)])
def test_readers_who_come_during_a_check_share_one_without_taking_slots(
    checks: Checks, monkeypatch: pytest.MonkeyPatch, path: str, count: int
) -> None:
    """The log changes during the first check, which is therefore too old for later readers of `GET /why`."""
    readers, arrived, has_begun = 20, threading.Semaphore(0), threading.Event()

    class CountedLine(ConcurrencyLimit):
        def acquire(self, request: Any) -> Any:
            arrived.release()
            return super().acquire(request)

    def wait_for_the_others() -> None:
        if checks.count == 1:
            checks.add_job("newcomer")
            has_begun.set()
            assert all(arrived.acquire(timeout=TIMEOUT_S) for _ in range(readers))

    monkeypatch.setattr(shared_results, "ConcurrencyLimit", CountedLine)
    checks.during = wait_for_the_others
    with ThreadPoolExecutor(readers) as pool:
        first = pool.submit(checks.load, path)
        assert has_begun.wait(TIMEOUT_S)
        others = list(pool.map(checks.load, [path] * (readers - 1)))
    assert all("red-job" in text for text in (first.result(), *others))
    assert checks.count == count
