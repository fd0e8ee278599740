"""The credentials of a kubeconfig's user, as HTTP headers and a client certificate."""

import os
import subprocess
import sys
import time
from base64 import b64encode, urlsafe_b64decode
from datetime import UTC, datetime
from threading import Lock
from typing import Any, Final, NamedTuple
from urllib.parse import quote

import msgspec

from ganger.sources.api_server.errors import BadKubeconfig, CredentialsFailed
from ganger.sources.api_server.kubeconfig import (
    AuthProviderEntry,
    ClusterAccess,
    ClusterEntry,
    ExecEntry,
    UserEntry,
    read_credential_file,
    read_data_or_file,
)
from ganger.sources.http_client.urls import basic_auth_header_value


class Certificate(NamedTuple):
    """A client certificate and its private key, in PEM."""

    chain: bytes
    key: bytes


class Login(NamedTuple):
    """The authorization and impersonation headers of one request, and the plugin's output behind them."""

    headers: tuple[tuple[str, str], ...] = ()
    printed: Credential | None = None

    @property
    def plugin_certificate(self) -> Certificate | None:
        printed = self.printed
        if printed is None or not (printed.client_certificate_data and printed.client_key_data):
            return None
        return Certificate(printed.client_certificate_data.encode(), printed.client_key_data.encode())


class Credentials:
    """The credentials of a kubeconfig user. Its files are reread, and exec plugins rerun on expiry.

    As in kubectl, a server without TLS gets only the impersonation headers, and the exec plugin runs only if
    the kubeconfig has no token, password or certificate. Source: client-go, `DirectClientConfig.ClientConfig`
    and `Authenticator.UpdateTransportConfig`.
    """

    def __init__(self, access: ClusterAccess, *, secured: bool) -> None:
        configured = access.user
        impersonation = UserEntry(
            as_groups=configured.as_groups,
            as_uid=configured.as_uid,
            as_user=configured.as_user,
            as_user_extra=configured.as_user_extra,
        )
        self.are_withheld = not secured and configured != impersonation
        """Whether the kubeconfig has credentials that are not sent."""
        self._user = user = configured if secured else impersonation
        self._name = access.user_name
        has_certificate = (user.client_certificate_data or user.client_certificate) and (
            user.client_key_data or user.client_key
        )
        has_own = user.token or user.token_file or user.username or has_certificate
        self._plugin = None if user.exec is None or has_own else ExecPlugin(user.exec, access)

    def login(self) -> Login:
        """Return the login for the next request. Raises CredentialsFailed."""
        user = self._user
        printed = None if self._plugin is None else self._plugin.credential()
        taken_on = [("User", user.as_user), ("Uid", user.as_uid)]
        taken_on += [("Group", group) for group in user.as_groups or ()]
        for key, values in (user.as_user_extra or {}).items():
            taken_on += [(f"Extra-{quote(key, safe='')}", value) for value in values]
        authorization = self._authorization_header(printed)
        if authorization and not authorization.isprintable():
            raise CredentialsFailed(f"the token of user {self._name!r} must be one line of text")
        headers = (
            *([("Authorization", authorization)] if authorization else []),
            *((f"Impersonate-{name}", value) for name, value in taken_on if value),
        )
        return Login(headers, printed)

    def _authorization_header(self, printed: Credential | None) -> str | None:
        user = self._user
        if user.token_file:  # read each time, since a kubelet writes a new one every hour
            return f"Bearer {read_credential_file(user.token_file).decode(errors='replace').strip()}"
        if user.token:
            return f"Bearer {user.token.strip()}"
        if printed is not None:
            return f"Bearer {printed.token}" if printed.token else None
        if user.username:
            return basic_auth_header_value(user.username.encode(), (user.password or "").encode())
        if user.auth_provider is not None:
            return f"Bearer {self._oidc_id_token(user.auth_provider)}"
        return None

    def _oidc_id_token(self, provider: AuthProviderEntry) -> str:
        """Return the OIDC id-token that kubectl saved. Renewing it would use up the refresh token."""
        if provider.name != "oidc":
            removed = provider.name in ("azure", "gcp", "openstack")
            problem = "Kubernetes 1.26 has removed the" if removed else "kubectl has no"
            raise BadKubeconfig(
                f"user {self._name!r}: {problem} auth-provider {provider.name!r}: "
                "write the kubeconfig again with the current tool of your provider"
            )
        token = (provider.config or {}).get("id-token")
        if not token or _is_jwt_expired(token):
            raise CredentialsFailed(
                f"the id-token of user {self._name!r} {'has expired' if token else 'is missing'}: "
                "kubectl renews it, so run `kubectl version` with this context, then ask again"
            )
        return token

    def own_certificate(self) -> Certificate | None:
        """Read the client certificate that the kubeconfig has or names. Raises CredentialsFailed."""
        user = self._user
        chain = read_data_or_file(user.client_certificate_data, user.client_certificate)
        key = read_data_or_file(user.client_key_data, user.client_key)
        return Certificate(chain, key) if chain and key else None

    def discard(self, refused: Login) -> bool:
        """Forget a refused login; return True if an exec plugin or a file can supply a new one."""
        if self._plugin is not None:
            self._plugin.discard(refused.printed)
        return bool(self._plugin or self._user.token_file or self._user.client_certificate)


class _TokenClaims(msgspec.Struct, frozen=True):
    exp: float


def _is_jwt_expired(token: str) -> bool:
    try:
        claims = msgspec.json.decode(urlsafe_b64decode(token.split(".")[1] + "=="), type=_TokenClaims)
    except IndexError, ValueError, msgspec.DecodeError:
        return False  # the API server will judge it
    return claims.exp <= time.time()


# Credentials that a command prints, as `aws`, `gke-gcloud-auth-plugin` and `kubelogin` do.
#
# Source: client.authentication.k8s.io/v1 and v1beta1, ExecCredential.


EXEC_API_VERSIONS: Final = ("client.authentication.k8s.io/v1", "client.authentication.k8s.io/v1beta1")
EXEC_TIMEOUT_S: Final = 60
"""The timeout of a command whose messages nobody sees."""

_EXEC_EXTENSION: Final = "client.authentication.k8s.io/exec"
"""The extension of a cluster's entry that is meant for its plugin."""


class Credential(msgspec.Struct, frozen=True, rename="camel"):
    """An exec plugin's output: a token, a PEM client certificate with its key, or both."""

    client_certificate_data: str | None = None
    client_key_data: str | None = None
    expiration_timestamp: datetime | None = None
    token: str | None = None


class _ExecCredential(msgspec.Struct, frozen=True, rename="camel"):
    api_version: str
    status: Credential | None = None


class ExecPlugin:
    """A kubeconfig's credential command. It runs when credentials are needed, and when they expire."""

    def __init__(self, entry: ExecEntry, access: ClusterAccess) -> None:
        if entry.api_version not in EXEC_API_VERSIONS:
            raise BadKubeconfig(
                f"user {access.user_name!r}: {entry.api_version or 'no apiVersion'} of its credential plugin "
                f"is not supported, only {' and '.join(EXEC_API_VERSIONS)}: update {entry.command!r}, "
                "and write the kubeconfig again"
            )
        self._entry = entry
        self._access = access
        self._credential: Credential | None = None
        self._lock = Lock()  # threads share one run of the command, which may ask the user to log in

    def credential(self) -> Credential:
        """Return the cached credential; run the command if it has expired. Raises CredentialsFailed."""
        with self._lock:
            cached = self._credential
            if cached is not None:
                expires = cached.expiration_timestamp
                if expires is None or expires > datetime.now(UTC):
                    return cached
            cached = self._credential = self._run_command()
            return cached

    def discard(self, refused: Credential | None) -> None:
        """Make the next request rerun the command, unless it has already run since it printed `refused`."""
        with self._lock:
            if self._credential is refused:
                self._credential = None

    def _run_command(self) -> Credential:
        entry, command = self._entry, self._entry.command
        asks = entry.interactive_mode != "Never" and sys.stdin.isatty()
        is_seen = sys.stderr.isatty()  # it may print there where to log in, and wait for that
        if entry.interactive_mode == "Always" and not asks:
            raise CredentialsFailed(f"the credential plugin {command!r} asks for input: run it in a terminal")
        plugin_env = {variable.name: variable.value for variable in entry.env or ()}
        info = {
            "KUBERNETES_EXEC_INFO": msgspec.json.encode(
                self._build_kubernetes_exec_info(interactive=asks)
            ).decode()
        }
        try:
            done = subprocess.run(
                [command, *(entry.args or ())],
                check=False,
                env={**os.environ, **plugin_env, **info},
                stdin=None if asks else subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=None if is_seen else subprocess.PIPE,
                timeout=None if is_seen else EXEC_TIMEOUT_S,
            )
        except FileNotFoundError as error:
            hint = " ".join((entry.install_hint or "install it, or add its folder to PATH").split())
            raise CredentialsFailed(f"the credential plugin {command!r} was not found: {hint}") from error
        except OSError as error:
            raise CredentialsFailed(f"the credential plugin {command!r}: {error.strerror}") from error
        except subprocess.TimeoutExpired as error:
            raise CredentialsFailed(
                f"the credential plugin {command!r} did not finish within {EXEC_TIMEOUT_S} seconds: run it "
                "in a terminal to see what it is waiting for"
            ) from error
        if done.returncode:
            said = (done.stderr or b"").decode(errors="replace").strip().splitlines()
            raise CredentialsFailed(
                f"the credential plugin {command!r} failed with exit code {done.returncode}, "
                f"you may have to log in again{f': {said[-1].strip()}' if said else ''}"
            )
        return self._parse_output(done.stdout)

    def _parse_output(self, output: bytes) -> Credential:
        command = self._entry.command
        try:
            printed = msgspec.json.decode(output, type=_ExecCredential)
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            raise CredentialsFailed(
                f"the credential plugin {command!r} did not print an ExecCredential: {error}"
            ) from error
        if printed.api_version != self._entry.api_version:
            raise CredentialsFailed(
                f"the credential plugin {command!r} printed {printed.api_version}, but the kubeconfig says "
                f"{self._entry.api_version}: write the kubeconfig again"
            )
        credential = printed.status or Credential()
        if not credential.token and not credential.client_certificate_data:
            raise CredentialsFailed(f"the credential plugin {command!r} printed no token and no certificate")
        return credential

    def _build_kubernetes_exec_info(self, *, interactive: bool) -> dict[str, Any]:
        spec: dict[str, Any] = {"interactive": interactive}
        if self._entry.provide_cluster_info:
            spec["cluster"] = _exec_cluster_info(self._access.cluster)
        return {"apiVersion": self._entry.api_version, "kind": "ExecCredential", "spec": spec}


def _exec_cluster_info(cluster: ClusterEntry) -> dict[str, Any]:
    settings = [
        each.get("extension") for each in cluster.extensions or () if each.get("name") == _EXEC_EXTENSION
    ]
    authorities = read_data_or_file(cluster.certificate_authority_data, cluster.certificate_authority)
    info = {
        "certificate-authority-data": b64encode(authorities).decode() if authorities else None,
        "config": settings[0] if settings else None,
        "insecure-skip-tls-verify": cluster.insecure_skip_tls_verify or None,
        "proxy-url": cluster.proxy_url,
        "server": cluster.server,
        "tls-server-name": cluster.tls_server_name,
    }
    return {name: value for name, value in info.items() if value is not None}
