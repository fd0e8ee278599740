"""Each stored feature has an oldest release, which a store learns in the transaction that first writes it."""

import json

import pytest

from ganger.domain.errors import PositionConflict
from ganger.domain.events import VERSIONS
from ganger.domain.state.snapshots.codec import READABLE_FORMATS
from ganger.interpreting.workloads.needed_kinds import DECLARED
from ganger.interpreting.workloads.undeclared_kinds import is_job_kind
from ganger.schedule.leading import LeaderCandidate
from ganger.store.append import EventBatch
from ganger.store.databases.postgres import MIN_COPY_EVENTS
from ganger.store.engine import store_version
from ganger.store.errors import StoreUpgraded
from ganger.store.log import EventLog
from ganger.store.releases import (
    BASELINE,
    BEGINNING_RELEASES,
    EVENT_RELEASES,
    KIND_RELEASES,
    SCHEMA_RELEASES,
    THIS_RELEASE,
    Release,
    Requirement,
)
from ganger.store.requirement_rows import add_requirements
from support.paths import REPO
from support.stores.drafts import draft, drafts

OF_BASELINE = json.loads((REPO / "tests/data/releases/c5d04ca0/formats.json").read_text())


def test_each_event_type_and_version_states_its_release():
    added = {
        (kind, version)
        for kind, newest in VERSIONS.items()
        for version in range(OF_BASELINE["events"].get(kind, 0) + 1, newest + 1)
    }
    assert set(EVENT_RELEASES) == added, "see store/releases.py"


def test_each_format_of_a_beginning_states_its_release():
    added = set(READABLE_FORMATS) - set(OF_BASELINE["beginnings"])
    assert set(BEGINNING_RELEASES) == added, "see store/releases.py"


def test_each_new_recorded_kind_that_is_no_job_states_its_release():
    known = (REPO / "tests/data/releases/a935f2d5/kinds.txt").read_text().split()
    added = [each for each in DECLARED.values() if each.name not in known and not is_job_kind(each.name)]
    assert set(KIND_RELEASES) == {each.kind.name for each in added}, "see store/releases.py"


def test_the_first_admission_policy_closes_a_store_to_the_release_that_takes_it_for_a_job(store, location):
    log, of_schemas = EventLog(store, "default"), set(store_version(location).requirements)
    log.append([draft(subjects=["ValidatingWebhookConfiguration/a"])], at=1)
    assert set(store_version(location).requirements) == of_schemas

    for name in "ab":
        log.append([draft(subjects=[f"ValidatingAdmissionPolicy/{name}"])], at=1)

    needed = Requirement(Release(0, 7, 0), "objects of the kind ValidatingAdmissionPolicy")
    assert set(store_version(location).requirements) == {*of_schemas, needed}


def test_no_feature_names_a_release_that_checks_nothing():
    assert min([*SCHEMA_RELEASES.values(), *EVENT_RELEASES.values(), *BEGINNING_RELEASES.values()]) > BASELINE


@pytest.mark.parametrize("how", ["first append", "later append", "many events"])
def test_only_a_committed_event_adds_its_requirement(store, location, monkeypatch, how):
    def cancel(_connection):
        raise InterruptedError

    monkeypatch.setitem(EVENT_RELEASES, ("Novelty", 1), THIS_RELEASE)
    before = store_version(location).requirements
    log = EventLog(store, "default")
    batch = [draft(kind="Novelty")] * (MIN_COPY_EVENTS if how == "many events" else 2)
    with pytest.raises(InterruptedError), log.transaction(alongside=cancel) as pending:
        pending.append(EventBatch(drafts=batch, at=1))
    if how == "later append":
        with log.transaction() as pending:
            with pytest.raises(PositionConflict):
                pending.append(EventBatch(drafts=batch, at=1, expected=7))
            pending.append(EventBatch(drafts=drafts(1), at=1))
    assert store_version(location).requirements == before

    added = Requirement(THIS_RELEASE, "version 1 of the event Novelty")
    for key in ("first", "second"):
        log.append(batch, at=1, idempotency_key=key)
        assert set(store_version(location).requirements) == {*before, added}


@pytest.mark.parametrize("count", [1, MIN_COPY_EVENTS])
def test_an_append_notices_a_requirement_that_is_committed_during_its_transaction(postgres_store, count):
    log = EventLog(postgres_store, "default")

    def append():
        with log.transaction() as pending:
            with postgres_store.engine.begin() as other:
                add_requirements(other, [Requirement(Release(99, 0, 0), "a novelty")])
            pending.append(EventBatch(drafts=drafts(count), at=1))

    with pytest.raises(StoreUpgraded, match=r"needs ganger 99\.0\.0 or newer, because it has a novelty"):
        append()
    with postgres_store.engine.begin() as connection:
        assert connection.exec_driver_sql("SELECT count(*) FROM events").scalar() == 0


def test_an_idle_leader_notices_a_later_release_by_its_heartbeat(sqlite_store):
    lead = LeaderCandidate(sqlite_store, "default", "old", lambda: 0).try_acquire_lease()
    with sqlite_store.engine.begin() as other:
        add_requirements(other, [Requirement(Release(99, 0, 0), "a novelty")])
    lead.renew()
    assert not lead.is_leading()
    with pytest.raises(StoreUpgraded):
        lead.raise_if_lost()
