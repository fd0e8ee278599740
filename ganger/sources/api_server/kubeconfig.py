"""Reads kubeconfig files as kubectl does: clusters, users and contexts.

Several files are one: of each name the first entry counts. Relative paths start at the folder of their file.
"""

import os
from base64 import b64decode
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import msgspec

from ganger.interpreting.admission.documents import BadDocument, read_documents
from ganger.sources.api_server.errors import BadKubeconfig, CredentialsFailed, NoKubeconfig
from ganger.sources.api_server.overrides import NO_OVERRIDES, Overrides
from ganger.text.encodings import as_utf8

DEFAULT_NAMESPACE: Final = "default"


class ClusterEntry(msgspec.Struct, frozen=True, rename="kebab"):
    """A `cluster` of a kubeconfig: the API server's address, and how to verify it."""

    server: str = ""
    certificate_authority: str | None = None
    certificate_authority_data: str | None = None
    extensions: list[dict[str, Any]] | None = None
    insecure_skip_tls_verify: bool = False
    proxy_url: str | None = None
    tls_server_name: str | None = None


class EnvVariable(msgspec.Struct, frozen=True):
    name: str = ""
    value: str = ""


class ExecEntry(msgspec.Struct, frozen=True, rename="camel", kw_only=True):
    """A command that prints credentials."""

    api_version: str | None = None
    args: list[str] | None = None
    command: str = ""
    env: list[EnvVariable] | None = None
    install_hint: str | None = None
    interactive_mode: str | None = None
    provide_cluster_info: bool = False


class AuthProviderEntry(msgspec.Struct, frozen=True):
    """The `auth-provider` of a kubeconfig user, such as oidc."""

    config: dict[str, str | None] | None = None
    name: str = ""


class UserEntry(msgspec.Struct, frozen=True, rename="kebab"):
    """A `user` of a kubeconfig: credentials and impersonation."""

    as_groups: list[str] | None = None
    as_uid: str | None = None
    as_user: str | None = msgspec.field(default=None, name="as")
    as_user_extra: dict[str, list[str]] | None = None
    auth_provider: AuthProviderEntry | None = None
    client_certificate: str | None = None
    client_certificate_data: str | None = None
    client_key: str | None = None
    client_key_data: str | None = None
    exec: ExecEntry | None = None
    password: str | None = None
    token: str | None = None
    token_file: str | None = msgspec.field(default=None, name="tokenFile")
    username: str | None = None


class ContextEntry(msgspec.Struct, frozen=True):
    cluster: str = ""
    namespace: str | None = None
    user: str = ""


class ClusterAccess(msgspec.Struct, frozen=True, kw_only=True):
    """The address and credentials for one API server. `name` is for messages; paths are absolute."""

    cluster: ClusterEntry
    name: str
    namespace: str = DEFAULT_NAMESPACE
    request_timeout_s: float | None = None
    user: UserEntry = UserEntry()
    user_name: str = ""


class _NamedCluster(msgspec.Struct, frozen=True):
    name: str = ""
    cluster: ClusterEntry | None = None


class _NamedContext(msgspec.Struct, frozen=True):
    name: str = ""
    context: ContextEntry | None = None


class _NamedUser(msgspec.Struct, frozen=True):
    name: str = ""
    user: UserEntry | None = None


class _Kubeconfig(msgspec.Struct, frozen=True, rename="kebab"):
    clusters: list[_NamedCluster] | None = None
    contexts: list[_NamedContext] | None = None
    current_context: str | None = None
    users: list[_NamedUser] | None = None


def kubeconfig_files(explicit_path: Path | None, environment: Mapping[str, str]) -> list[Path]:
    """Return `explicit_path`, else the files of KUBECONFIG, else `~/.kube/config`.

    Raises BadKubeconfig if `explicit_path` does not exist. Other missing files are skipped, as in kubectl.
    """
    if explicit_path is not None:
        if not explicit_path.exists():
            raise BadKubeconfig(f"{explicit_path}: there is no such kubeconfig")
        return [explicit_path]
    listed = [Path(name) for name in environment.get("KUBECONFIG", "").split(os.pathsep) if name]
    return [path for path in listed or [Path.home() / ".kube" / "config"] if path.exists()]


def load_context(
    files: Sequence[Path], context: str | None = None, overrides: Overrides = NO_OVERRIDES
) -> ClusterAccess:
    """Load `context` from `files`, or their current context. Raises BadKubeconfig, NoKubeconfig."""
    clusters: dict[str, ClusterEntry] = {}
    contexts: dict[str, ContextEntry] = {}
    users: dict[str, UserEntry] = {}
    current = context
    for path in files:
        content = _parse_kubeconfig(path)
        for named_cluster in content.clusters or ():
            clusters.setdefault(
                named_cluster.name, _with_absolute_paths(path, named_cluster.cluster or ClusterEntry())
            )
        for named_user in content.users or ():
            users.setdefault(named_user.name, _with_absolute_paths(path, named_user.user or UserEntry()))
        for named_context in content.contexts or ():
            contexts.setdefault(named_context.name, named_context.context or ContextEntry())
        current = current or content.current_context
    where = ", ".join(map(str, files))
    if not current and not overrides.cluster:
        problem = f"{where} names no current context" if files else "there is no kubeconfig"
        raise NoKubeconfig(_append_available_contexts(problem, contexts))
    chosen = contexts.get(current) if current else ContextEntry()
    if chosen is None:
        problem = f"there is no context {current!r} in {where}" if files else "there is no kubeconfig"
        raise BadKubeconfig(_append_available_contexts(problem, contexts))
    if overrides.cluster and overrides.cluster not in clusters:
        raise BadKubeconfig(f"there is no cluster {overrides.cluster!r} in {where or 'a kubeconfig'}")
    chosen = ContextEntry(
        overrides.cluster or chosen.cluster, chosen.namespace, overrides.user or chosen.user
    )
    cluster = clusters.get(chosen.cluster) if chosen.cluster else None
    if cluster is None or not cluster.server:
        raise BadKubeconfig(f"context {current!r} in {where}: its cluster {chosen.cluster!r} has no server")
    if chosen.user and chosen.user not in users:
        raise BadKubeconfig(f"context {current!r} in {where}: there is no user {chosen.user!r}")
    user = users[chosen.user] if chosen.user else UserEntry()
    if user.exec and not (user.exec.command and all(each.name for each in user.exec.env or ())):
        missing = "the name of a variable in exec.env" if user.exec.command else "exec.command"
        raise BadKubeconfig(f"user {chosen.user!r} in {where}: {missing} must not be empty")
    return ClusterAccess(
        cluster=cluster,
        name=current or chosen.cluster,
        namespace=chosen.namespace or DEFAULT_NAMESPACE,
        user=user,
        user_name=chosen.user,
    )


def apply_overrides(access: ClusterAccess, overrides: Overrides) -> ClusterAccess:
    """Return `access` with kubectl's flags, such as --token and --as, applied. Raises BadKubeconfig."""
    replace = msgspec.structs.replace
    cluster, user = access.cluster, access.user
    if overrides.insecure_skip_tls_verify:
        cluster = replace(
            cluster,
            certificate_authority=None,
            certificate_authority_data=None,
            insecure_skip_tls_verify=True,
        )
    if overrides.token:
        user = replace(user, token=overrides.token, token_file=None)
    user = replace(
        user,
        as_groups=list(overrides.as_group) or user.as_groups,
        as_uid=overrides.as_uid or user.as_uid,
        as_user=overrides.as_user or user.as_user,
    )
    if (overrides.as_group or overrides.as_uid) and not user.as_user:
        raise BadKubeconfig("--as-group and --as-uid need a user to impersonate: give --as, too")
    return replace(
        access,
        cluster=cluster,
        request_timeout_s=overrides.request_timeout_s or None,
        user=user,
        user_name="--token" if overrides.token else access.user_name,
    )


def read_data_or_file(data: str | None, file: str | None) -> bytes | None:
    """Decode the base64 `data` of a kubeconfig, or else read the `file`. Raises ClusterError."""
    if data:
        try:
            return b64decode(data)
        except ValueError as error:
            raise BadKubeconfig(
                f"a certificate or key in the kubeconfig is not valid base64: {error}"
            ) from error
    return read_credential_file(file) if file else None


def read_credential_file(file: str) -> bytes:
    """The text in a file that a kubeconfig names, in UTF-8. Raises CredentialsFailed."""
    try:
        return as_utf8(Path(file).read_bytes())
    except OSError as error:
        raise CredentialsFailed(f"{file}, which the kubeconfig names: {error.strerror}") from error


def _append_available_contexts(problem: str, contexts: Mapping[str, ContextEntry]) -> str:
    if not contexts:
        return f"{problem}: name a file that has one with --kubeconfig FILE or in KUBECONFIG"
    return f"{problem}: choose one with --context NAME ({', '.join(sorted(contexts))})"


def _parse_kubeconfig(path: Path) -> _Kubeconfig:
    try:
        documents = read_documents(as_utf8(path.read_bytes()), str(path))
        return msgspec.convert(_without_nulls(documents[0].value) if documents else {}, _Kubeconfig)
    except OSError as error:
        raise BadKubeconfig(f"{path}: {error.strerror}") from error
    except (BadDocument, msgspec.ValidationError) as error:
        text = str(error)
        if isinstance(error, BadDocument) and not (error.document or error.line):
            text = error.problem
        raise BadKubeconfig(f"{path}: this kubeconfig cannot be read: {text}") from error


def _without_nulls(value: Any, field: str = "") -> Any:
    """Read nulls as Go does: such a field is not set, and such an item of a list is empty."""
    if isinstance(value, dict) and field != "extension":  # an extension is passed on as it is
        return {key: _without_nulls(item, key) for key, item in value.items() if item is not None}
    if isinstance(value, list):
        empty: object = {} if field in ("clusters", "contexts", "env", "extensions", "users") else ""
        return [empty if item is None else _without_nulls(item) for item in value]
    return value


_PATH_FIELDS: Final = ("certificate_authority", "client_certificate", "client_key", "token_file")


def _with_absolute_paths[EntryT: (ClusterEntry, UserEntry)](file: Path, entry: EntryT) -> EntryT:
    folder = file.absolute().parent
    paths = {name: str(folder / path) for name in _PATH_FIELDS if (path := getattr(entry, name, None))}
    command = getattr(entry, "exec", None)
    if command is not None and "/" in command.command:  # without a folder it is looked up in PATH
        paths["exec"] = msgspec.structs.replace(command, command=str(folder / command.command))
    return msgspec.structs.replace(entry, **paths)
