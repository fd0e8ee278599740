"""Restarts the recorder when its store has lost events: a new one lists the cluster again.

Its watches are ahead of the log. If it went on, the log would never get the changes in between.
"""

import logging
from collections.abc import Sequence
from contextlib import ExitStack, closing, suppress
from functools import partial
from threading import Event as Flag

from ganger.domain.errors import GangerError
from ganger.domain.events import Keep
from ganger.interpreting.workloads.jobs.job_kind import JobKind
from ganger.interpreting.workloads.user_job_kinds import logged_job_kinds
from ganger.record.progress import RecorderProgress
from ganger.record.recorder import OUTAGES, RETRY_S, Recorder
from ganger.sources.api_server.client import ApiClient
from ganger.store.errors import StaleEpoch, StoreError, StoreWentBack
from ganger.worker.cluster import Cluster
from ganger.worker.cluster_view import ClusterView

log = logging.getLogger("ganger.recorder")


def has_store_lost_events(cluster: ClusterView, error: GangerError) -> bool:
    """Whether `error` means that the store has lost committed events. Records such a loss."""
    with suppress(StoreError):  # the log remembers a loss
        cluster.log.head()
    if isinstance(error, StoreWentBack):
        cluster.log.seen.record_rewind(str(error))
    elif isinstance(error, StaleEpoch) and error.current <= error.epoch:
        cluster.log.seen.record_rewind(f"it no longer has the lease with epoch {error.epoch}")
    return cluster.log.seen.loss is not None


class RestartingRecorder:
    """A Recorder that is replaced by a new one whenever the store loses events."""

    def __init__(
        self,
        cluster: Cluster,
        client: ApiClient,
        *,
        namespaces: Sequence[str] = (),
        keep: Keep = "scheduling",
        declarations: Sequence[JobKind] | None = None,
        gpu_resources: tuple[str, ...] | None = None,
    ) -> None:
        self.progress = RecorderProgress()
        self._cluster = cluster
        self._client = client
        # What the log has now is read only once, since the store may lose it.
        if declarations is None:
            declarations = logged_job_kinds(cluster.state)
        if gpu_resources is None and cluster.state.observed is not None:
            gpu_resources = cluster.state.observed.gpu_resources
        self._new = partial(
            Recorder,
            cluster,
            namespaces=namespaces,
            keep=keep,
            declarations=declarations,
            gpu_resources=gpu_resources,
            progress=self.progress,
        )
        self._stopped = Flag()
        self._recorder = self._new(client)

    def run(self) -> None:
        with ExitStack() as clients:
            while True:
                try:
                    return self._recorder.run()
                except GangerError as error:
                    if not has_store_lost_events(self._cluster, error):
                        raise
                clients.close()  # a recorder aborts its client in the end
                if not self._replace_recorder(clients.enter_context(closing(self._client.clone()))):
                    return None

    def stop(self) -> None:
        """Make `run` write the pending changes and return. Thread-safe."""
        self._stopped.set()
        self._recorder.stop()

    def has_listed_all_kinds(self) -> bool:
        return self._recorder.has_listed_all_kinds()

    def _replace_recorder(self, client: ApiClient) -> bool:
        """Create a new Recorder, retrying until the store is available. Return False if stopped first."""
        has_warned = False
        while not self._stopped.is_set():
            try:
                self._cluster.reload_after_store_rollback()
                self._recorder = self._new(client)
                break
            except (*OUTAGES, StoreWentBack) as error:
                if not has_warned:
                    log.warning("%s; the recorder is waiting for the store", error)
                has_warned = True
                self._stopped.wait(RETRY_S)
        return not self._stopped.is_set()
