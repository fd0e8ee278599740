"""`ganger quota` begins with who is waiting, and with the queues that are short."""

from pathlib import Path

import pytest

CLUSTERS = Path(__file__).resolve().parents[2] / "examples" / "clusters"


@pytest.mark.parametrize(
    ("cluster", "words"),
    [
        ("kueue", ("Job default/train is waiting", "ClusterQueue research has too little nvidia.com/gpu")),
        ("kueue-lent", ("Job research/train is waiting", "Cohort org has too little nvidia.com/gpu")),
        ("kai", ("PodGroup default/train is waiting", "Queue team-a would have to borrow gpu")),
        ("volcano", ("Job default/train is waiting in Queue default.",)),
    ],
)
def test_the_first_line_names_the_job_and_the_queue(ganger, cluster, words):
    headline, _, header, *_ = ganger("quota", "-f", str(CLUSTERS / f"{cluster}.json")).out.splitlines()
    assert all(each in headline for each in words), headline
    assert ("FLAVOR" in header) == cluster.startswith("kueue")
