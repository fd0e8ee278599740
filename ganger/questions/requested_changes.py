"""The changes that a user asks `whatif` to simulate."""

from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, NamedTuple

from msgspec import structs

from ganger.domain.answers import to_plain_dict
from ganger.domain.errors import NotFound, Refused
from ganger.domain.kube.kinds import KINDS, find_kind
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.state import State
from ganger.interpreting.admission.documents import Document
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.workloads.jobs.registry import readers_with
from ganger.interpreting.workloads.kubectl_apply import find_crd, validate_kinds_installed
from ganger.interpreting.workloads.user_job_kinds import is_job_kind_manifest
from ganger.questions.errors import CannotDo
from ganger.questions.manifest_files import Manifests, PastedText, add_location_to_errors, read_manifests
from ganger.questions.named_objects import ResolvedName, is_well_known_kind, require_objects_exist
from ganger.questions.settings import ObservedCluster, Settings
from ganger.questions.targets import NamedObject, NameQuery
from ganger.trial.editing import read_only_kind_of_manifest
from ganger.whatif.apply_manifests import apply_to_fork
from ganger.whatif.deleted_jobs import delete_from_fork, job_of_gang_without_pods, parse_kind_to_delete
from ganger.whatif.node_changes import NodeChanges, NodeCopies
from ganger.whatif.submitted_jobs import NOT_ASKED, DryRun, SubmittedJob
from ganger.whatif.unknown_kinds import is_passed_to_whatif_unchanged, results_for_unknown_job_kinds
from ganger.whatif.whatif import DEADLINE_S, strip_version_fields
from ganger.why.submitted.pod_dry_run import PodDryRun
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster import Cluster
lazy from ganger.sources.api_server.client import ApiClient
lazy from ganger.sources.api_server.dry_run import DryRunAnswer, DryRunSender
lazy from ganger.sources.api_server.opening import resolve_cluster_access


@dataclass(frozen=True)
class RequestedChanges:
    namespace: str
    config: Manifests | None
    delete: Sequence[NamedObject]
    apply: Manifests | None
    nodes: NodeChanges
    dry_run: DryRun = NOT_ASKED
    pod_dry_run: PodDryRun | None = None

    def with_server_dry_run(
        self, settings: Settings, paths: Sequence[str | PastedText], *, recursive: bool = False
    ) -> RequestedChanges:
        """Return a copy with the manifests after a server-side dry run. Raises CannotDo on rejection."""
        answers: list[DryRunAnswer] = []

        def dry_run_document(document: Document) -> Document:
            if is_job_kind_manifest(document.value):
                return document
            try:
                answers.append(sender.send(strip_version_fields([document.value])[0]))
            except Refused as refusal:
                raise CannotDo(f"{document.location}: {refusal}") from refusal
            return structs.replace(document, value=answers[-1].manifest)

        cluster = settings.observed or ObservedCluster()
        access = resolve_cluster_access(cluster.context, cluster.kubeconfig, overrides=cluster.overrides)
        with closing(ApiClient(access)) as client:
            deleted = [Ref.parse(f"{each.kind.name}/{each.key}") for each in self.delete]
            sender = DryRunSender(client, self.namespace, deleted)
            manifests = read_change_manifests(settings, paths, recursive=recursive, through=dry_run_document)
        dry_run = DryRun(
            asked=True,
            accepted=tuple(each.ref.subject for each in answers if not each.doubt),
            unchecked={each.ref.subject: each.doubt for each in answers if each.doubt},
            warnings={each.ref.subject: tuple(each.warnings) for each in answers if each.warnings},
        )
        pods = PodDryRun(sender.send_pod, [each.ref for each in answers])
        return replace(self, apply=manifests, dry_run=dry_run, pod_dry_run=pods)

    def with_resolved_deletions(self, resolve: Callable[[NameQuery], ResolvedName]) -> RequestedChanges:
        """Return a copy in which each NAMESPACE/NAME to delete has its kind. Raises NotFound."""
        return replace(self, delete=[_resolve_deletion(each, resolve) for each in self.delete])

    @property
    def manifests(self) -> list[dict[str, Any]]:
        """The manifests to apply. One that names no namespace gets `namespace`."""
        manifests = strip_version_fields(self.apply or ())
        for metadata in (each.get("metadata") for each in manifests if not _is_cluster_wide(each)):
            if isinstance(metadata, dict) and not metadata.get("namespace") and self.namespace != "default":
                metadata["namespace"] = self.namespace
        return manifests

    @property
    def skipped(self) -> Sequence[Manifest]:
        """The manifests that are not applied, since ganger does not simulate their kinds."""
        return () if self.apply is None else self.apply.skipped

    @property
    def crds(self) -> list[Manifest]:
        """The skipped CustomResourceDefinitions that define the kind of a manifest, without their schemas."""
        if self.apply is None:
            return []
        return [
            _without_schemas(crd)
            for crd in self.apply.skipped
            if any(find_crd(manifest, [crd]) for manifest in self.apply)
        ]

    def jobs_of_unknown_kinds(self, state: State) -> list[SubmittedJob]:
        """Return the jobs to apply whose kind ganger cannot read. Raises CannotDo if one has no name."""
        if self.apply is None:
            return []
        with add_location_to_errors(self.apply):
            results_for_unknown_job_kinds(self.apply, state)  # `manifests` does not know the place of each
        return results_for_unknown_job_kinds(self.manifests, state)

    def apply_to(self, cluster: Cluster) -> list[RequestOutcome]:
        """Apply the changes to `cluster`. Raises NotFound, or CannotDo for a rejected manifest."""
        outcomes: list[RequestOutcome] = []
        if self.config is not None:
            with add_location_to_errors(self.config):
                outcomes.append(cluster.configure(self.config[0]))
        stored = (each for each in self.delete if each.kind in KINDS)
        objects = (each for each in stored if not job_of_gang_without_pods(cluster, each.kind, each.key))
        require_objects_exist(cluster, objects)
        outcomes += delete_from_fork(cluster, [(each.kind, each.key) for each in self.delete])
        if self.apply is not None:
            with add_location_to_errors(self.apply):
                validate_kinds_installed(cluster.state, self.manifests, self.apply.skipped)
                outcomes += apply_to_fork(cluster, self.manifests, self.dry_run.accepted)
        return outcomes


def _without_schemas(crd: Manifest) -> Manifest:
    """Return a CRD with only the names of its versions, since a job's schema can take megabytes."""
    versions = [{"name": version["name"]} for version in crd["spec"]["versions"]]
    return {"kind": crd["kind"], "spec": {**crd["spec"], "versions": versions}}


def read_change_manifests(
    settings: Settings,
    paths: Sequence[str | PastedText],
    *,
    recursive: bool = False,
    if_saved_cluster: str = "",
    through: Callable[[Document], Document] = lambda document: document,
) -> Manifests:
    """Read the manifests to apply, and prepend the `--kinds` declarations of the job kinds they use."""
    declarations = settings.declarations or ()
    also = partial(is_passed_to_whatif_unchanged, readers=readers_with(declarations))
    found = read_manifests(
        paths, recursive=recursive, also=also, if_saved_cluster=if_saved_cluster, through=through
    )
    kinds = {str(each.get("kind")).lower() for each in found[:]}
    used = (to_plain_dict(each) for each in declarations if each.declared_kind.singular in kinds)
    first = (Document(value=each, source="--kinds", index=1, line=1) for each in used)
    return Manifests([*first, *found.documents], found.skipped)


def _is_cluster_wide(manifest: dict[str, Any]) -> bool:
    declared = read_only_kind_of_manifest(manifest)
    kind = find_kind(str(manifest.get("kind"))) if declared is None else declared.kind
    return kind is not None and not kind.namespaced


class WhatIfOptions(NamedTuple):
    """The changes to simulate, with the options of `ganger whatif` as the user wrote them."""

    changes: RequestedChanges
    at: str | None = None
    span: str | None = None
    deadline: float = DEADLINE_S
    save: str | None = None
    all_waiting: bool = False


def parse_node_changes(
    numbers: Sequence[int], like: Sequence[str], cordon: Sequence[str], drain: Sequence[str]
) -> NodeChanges:
    """Build NodeChanges from the options. A node can also be named as kubectl prints it: `node/n1`."""
    if len(numbers) != len(like):
        raise CannotDo("give --add-nodes N and --like NODE together, once for each kind of node")
    like, cordon, drain = ([name.removeprefix("node/") for name in names] for names in (like, cordon, drain))
    changes = NodeChanges(list(map(NodeCopies, numbers, like, strict=False)), cordon, drain)
    changes.validate_new_node_count()
    return changes


def _resolve_deletion(typed: NamedObject, resolve: Callable[[NameQuery], ResolvedName]) -> NamedObject:
    """Return the job that is meant if the kind of `typed` is a namespace. A part of a name is not enough."""
    word = typed.kind.name
    if is_well_known_kind(word):
        return typed
    resolved = resolve(NameQuery((f"{word}/{typed.name}",), typed.namespace, only=True))
    meant = resolved.ref
    if meant.namespace != word:
        return typed
    if not resolved.has_whole_name(typed.name):
        raise NotFound(
            f"{word}/{typed.name} not found: to delete {meant.key}, give its whole name", name=typed.name
        )
    return NamedObject(parse_kind_to_delete(meant.kind), meant.namespace, meant.name)
