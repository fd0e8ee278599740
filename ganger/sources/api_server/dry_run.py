"""Sends manifests to an API server as `kubectl apply --dry-run=server` does. The server stores nothing."""

from collections.abc import Sequence
from contextlib import closing
from http import HTTPStatus
from typing import Any, Final, NamedTuple
from urllib.parse import quote

from msgspec import json
from msgspec.structs import replace

from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Ref
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.workloads import kubectl_apply
from ganger.interpreting.workloads.undeclared_kinds import matches_kind_word
from ganger.interpreting.workloads.validation.served_apis import describe_dropped_field
from ganger.sources.api_server.client import ApiClient, Reply
from ganger.sources.api_server.discovery import served_kinds
from ganger.sources.api_server.errors import RequestRefused
from ganger.sources.api_server.lists import Collection

_QUERY: Final = {"fieldManager": "kubectl-client-side-apply", "fieldValidation": "Strict"}


class DryRunAnswer(NamedTuple):
    """A manifest after a server-side dry run. If it could not be checked, it is unchanged; `doubt` is why."""

    ref: Ref
    manifest: Manifest
    warnings: Sequence[str] = ()
    doubt: str = ""


class DryRunSender:
    """Dry-runs a sequence of manifests on the API server, as if the `deleted` objects were gone.

    A manifest that names no namespace is in `namespace`. Raises ClusterError.
    """

    def __init__(self, client: ApiClient, namespace: str, deleted: Sequence[Ref]) -> None:
        self._client, self._namespace, self._deleted = client, namespace, deleted
        self._earlier: list[Manifest] = []
        self._served = {
            (each.api_version, each.name): each
            for kind in served_kinds(client, None)
            for each in (replace(kind, versions=(version,)) for version in kind.versions)
        }

    def send(self, written: Manifest) -> DryRunAnswer:
        """Dry-run one manifest. Raises BadRequest with the server's message if the server rejects it."""
        ref = kubectl_apply.validated_ref_of(written, self._namespace)
        earlier, self._earlier = self._earlier, [*self._earlier, written]
        if (kind := self._served.get((written["apiVersion"], ref.kind))) is None:
            return DryRunAnswer(
                ref, written, doubt=kubectl_apply.missing_crd_clause_or_raise(ref, written, earlier)
            )
        namespace = ref.namespace if kind.namespaced else ""
        ref, path = replace(ref, namespace=namespace), Collection(kind, quote(namespace) or None).path
        manifest = {**written, "metadata": {**written["metadata"], "namespace": namespace}}
        is_replaced = any(
            matches_kind_word(each.kind, kind.group, kind.name) and each.key == ref.key
            for each in self._deleted
        )
        try:
            reply, is_new = self._dry_run_create_or_patch(path, manifest, is_replaced=is_replaced)
        except RequestRefused as error:
            refusal = kubectl_apply.ServerRefusal(ref, error.code, error.words)
            return DryRunAnswer(
                ref, written, doubt=refusal.why_apply_may_succeed(earlier, deletes=bool(self._deleted))
            )
        returned = self._client.decode_body(reply.body, dict[str, Any], path)
        if dropped := describe_dropped_field(manifest, returned):
            return DryRunAnswer(ref, written, doubt=dropped)
        judged, warnings = kubectl_apply.manifest_from_dry_run(manifest, returned, is_new=is_new)
        warnings += () if kubectl_apply.is_secret(ref) else reply.warnings
        return DryRunAnswer(replace(ref, name=judged["metadata"].get("name") or ref.name), judged, warnings)

    def send_pod(self, pod: Manifest) -> Manifest | kubectl_apply.ServerRefusal:
        """Dry-run the creation of a Pod, as its controller would send it. Leaves no connection open."""
        ref = kubectl_apply.validated_ref_of(pod, self._namespace)
        path = Collection(POD, quote(ref.namespace)).path
        with closing(self._client):
            try:
                reply = self._client.dry_run("POST", path, pod, {"fieldValidation": "Warn"})
            except RequestRefused as error:
                return kubectl_apply.ServerRefusal(ref, error.code, error.words)
        returned: Manifest = self._client.decode_body(reply.body, dict[str, Any], path)
        return returned

    def _dry_run_create_or_patch(
        self, path: str, manifest: Manifest, *, is_replaced: bool
    ) -> tuple[Reply, bool]:
        """Dry-run a create or patch; return the reply, and True for a create. Raises RequestRefused."""
        client, name = self._client, manifest["metadata"].get("name")
        if not name:  # `kubectl apply` refuses a generateName, so this is `kubectl create`
            return client.dry_run("POST", path, manifest, _QUERY), True
        own_path, unread = f"{path}/{quote(name)}", None
        try:
            stored = None if is_replaced else client.get_and_decode(own_path, dict[str, Any])
        except RequestRefused as error:
            if error.code not in (HTTPStatus.NOT_FOUND, HTTPStatus.FORBIDDEN):
                raise
            stored, unread = None, error  # a new object needs no right to get it
        if stored is not None:
            return self._dry_run_patch(own_path, manifest, stored), False
        try:
            return client.dry_run("POST", path, kubectl_apply.with_last_applied(manifest), _QUERY), True
        except RequestRefused as error:
            if error.code != HTTPStatus.CONFLICT:
                raise
            if unread is not None:
                raise unread if unread.code == HTTPStatus.FORBIDDEN else error from None
        # The server looks for the name last, so it accepts the manifest. It returns it under another name.
        reply = client.dry_run("POST", path, kubectl_apply.with_generate_name(manifest), _QUERY)
        generated = json.encode(client.decode_body(reply.body, dict[str, Any], path)["metadata"]["name"])
        return reply._replace(body=reply.body.replace(generated, json.encode(name))), True

    def _dry_run_patch(self, path: str, manifest: Manifest, stored: Manifest) -> Reply:
        def send_patch_of_type(form: str) -> Reply:
            patch = kubectl_apply.build_apply_patch(manifest, stored, is_strategic=form != "merge")
            return self._client.dry_run("PATCH", path, patch, _QUERY, f"application/{form}-patch+json")

        try:
            return send_patch_of_type("strategic-merge")
        except RequestRefused as error:
            if error.code != HTTPStatus.UNSUPPORTED_MEDIA_TYPE:
                raise
        return send_patch_of_type("merge")
