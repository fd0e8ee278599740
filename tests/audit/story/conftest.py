import pytest

from support.questions.story_world import World


@pytest.fixture
def world(sqlite_store):
    return World(sqlite_store)
