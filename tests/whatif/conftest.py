import pytest

from ganger.domain.events import KindListed
from ganger.domain.kube.kinds import NODE, VOLUME_KINDS
from ganger.whatif.apply_manifests import apply_to_fork
from ganger.whatif.whatif import whatif
from support.running.observed import added, observed


@pytest.fixture
def submit(tmp_path):
    def submitted(objects, *manifests):
        with observed(tmp_path, added(*objects), listed=True) as cluster:
            cluster.append_observed(
                [KindListed(kind=kind.name) for kind in (NODE, *VOLUME_KINDS)]
            )  # as in a dump of ganger
            return whatif(cluster, lambda fork: apply_to_fork(fork, manifests)).submitted

    return submitted
