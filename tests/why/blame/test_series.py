"""Which runs are of the same job."""

import pytest

from ganger.domain.kube.phrase import Ref
from ganger.why.blame.series import series_of


@pytest.mark.parametrize(
    ("name", "generate_name", "series"),
    [
        pytest.param("tune-wnscc", None, "tune-", id="random suffix"),
        pytest.param("tunewnscc", "tune", "tune", id="recorded"),
        pytest.param("tune-large", None, "tune-large", id="vowels"),
        pytest.param("tune-10000", None, "tune-10000", id="other digits"),
        pytest.param("tune-29455245", None, "tune-29455245", id="longer suffix"),
        pytest.param("x12-x2456", None, "x12-x2456", id="pseudonym"),
        pytest.param("x12-x7", "x12-", "x12-", id="recorded pseudonym"),
        pytest.param("train", "tune-", "train", id="ignored beside a name"),
        pytest.param("wnscc", None, "wnscc", id="no prefix"),
        pytest.param("a" * 58 + "wnscc", None, "a" * 58, id="cut"),
        pytest.param("a" * 58 + "wnscc", "a" * 60, "a" * 58, id="cut and recorded"),
    ],
)
def test_series(name, generate_name, series):
    manifest = {"metadata": {"generateName": generate_name}}
    assert series_of(Ref("Job", "team", name), manifest) == Ref("Job", "team", series)
