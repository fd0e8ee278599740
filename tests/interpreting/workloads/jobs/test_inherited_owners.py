"""A job's view on a copy is the same with inherited owners as with a new index."""

import pytest

from ganger.domain.kube.phrase import Ref
from ganger.interpreting.workloads.jobs.inherited_owners import inherit_owners, inherited_owners_of
from ganger.interpreting.workloads.jobs.job_view import view_of
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.jobs.ownership import namespaces_in, ownership_index_for
from ganger.trial.job_removal import group_deleted_event
from ganger.trial.trial import Trial
from ganger.why.outlook.later_copies import _end_pods
from support.running.observed import observed, recorded


def jobs_and_groups_in(state, makers):
    jobs = (job for each in namespaces_in(state) for job in ownership_index_for(state, makers, each).jobs)
    return [*jobs, *(Ref.parse(group.subject) for group in state.groups.values())]


def changed_copies(cluster):
    """Yield a copy for each way in which one Pod or group can end."""
    state = cluster.state
    for pod in list(state.pods.values()):
        yield Trial(cluster, state, 0).remove_pods([pod])
        ended = Trial(cluster, state, 0)
        _end_pods(ended, [pod])
        yield ended
    for group in state.groups.values():
        yield Trial(cluster, state, 0).apply_events([group_deleted_event(group)])


@pytest.mark.parametrize("name", ["jobset/no-room-for-one", "kueue/preempted", "volcano/preempted"])
def test_inherited_owners_give_the_view_of_a_new_index(tmp_path, name):
    inherited = 0
    with observed(tmp_path, recorded(name)) as cluster:
        for trial in (each for each in changed_copies(cluster) if each.payloads):
            makers = OwnerLookup.for_cluster(trial.cluster)
            inherit_owners(trial.state, cluster.state)
            independent = trial.state.fork()
            for ref in jobs_and_groups_in(independent, makers):
                expected = view_of(independent, trial.manifests_at, ref, makers)
                assert view_of(trial.state, trial.manifests_at, ref, makers) == expected
                inherited += inherited_owners_of(trial.state, makers, ref) is not None

    assert inherited


def test_a_copy_that_changes_again_gets_its_own_index(tmp_path):
    with observed(tmp_path, recorded("jobset/no-room-for-one")) as cluster:
        first, second, *_ = cluster.state.pods.values()
        trial = Trial(cluster, cluster.state, 0).remove_pods([first])
        inherit_owners(trial.state, cluster.state)

        trial.remove_pods([second])

        makers = OwnerLookup.for_cluster(trial.cluster)
        refs = jobs_and_groups_in(trial.state, makers)
        assert {inherited_owners_of(trial.state, makers, ref) for ref in refs} == {None}
