"""Who asks: what a kubeconfig says of its user, as HTTP headers and a client certificate."""

import time
from base64 import urlsafe_b64decode
from typing import NamedTuple
from urllib.parse import quote

import msgspec

from ganger.sources.api_server.errors import BadKubeconfig, CredentialsFailed
from ganger.sources.api_server.exec_plugin import ExecPlugin
from ganger.sources.api_server.kubeconfig import (
    Access,
    AuthProviderEntry,
    UserEntry,
    content_of,
    data_or_file,
)
from ganger.sources.http_client.urls import basic_authorization


class Certificate(NamedTuple):
    """A client certificate and its private key, in PEM."""

    chain: bytes
    key: bytes


class Credentials:
    """The credentials of one user. Tokens in files and those that a command prints are renewed in time.

    As for kubectl, a user has none unless the server is `secured` by TLS; only impersonation is sent.
    And a command runs only if the kubeconfig has no token, password or certificate.
    Source: client-go, `DirectClientConfig.ClientConfig` and `Authenticator.UpdateTransportConfig`.
    """

    def __init__(self, access: Access, *, secured: bool) -> None:
        given = access.user
        impersonation = UserEntry(
            as_groups=given.as_groups,
            as_uid=given.as_uid,
            as_user=given.as_user,
            as_user_extra=given.as_user_extra,
        )
        self.are_withheld = not secured and given != impersonation
        """Whether the kubeconfig has credentials that are not sent."""
        self._user = user = given if secured else impersonation
        self._name = access.user_name
        has_certificate = (user.client_certificate_data or user.client_certificate) and (
            user.client_key_data or user.client_key
        )
        has_own = user.token or user.token_file or user.username or has_certificate
        self._plugin = None if user.exec is None or has_own else ExecPlugin(user.exec, access)

    def headers(self) -> list[tuple[str, str]]:
        """The headers that say who asks; several can have one name. Raises CredentialsFailed."""
        user = self._user
        taken_on = [("User", user.as_user), ("Uid", user.as_uid)]
        taken_on += [("Group", group) for group in user.as_groups or ()]
        for key, values in (user.as_user_extra or {}).items():
            taken_on += [(f"Extra-{quote(key, safe='')}", value) for value in values]
        authorization = self._authorization()
        if authorization and not authorization.isprintable():
            raise CredentialsFailed(f"the token of user {self._name!r} must be one line of text")
        return [
            *([("Authorization", authorization)] if authorization else []),
            *((f"Impersonate-{name}", value) for name, value in taken_on if value),
        ]

    def _authorization(self) -> str | None:
        user = self._user
        if user.token_file:  # read each time, since a kubelet writes a new one every hour
            return f"Bearer {content_of(user.token_file).decode(errors='replace').strip()}"
        if user.token:
            return f"Bearer {user.token.strip()}"
        if self._plugin is not None:
            token = self._plugin.credential().token
            return f"Bearer {token}" if token else None
        if user.username:
            return basic_authorization(user.username.encode(), (user.password or "").encode())
        if user.auth_provider is not None:
            return f"Bearer {self._id_token(user.auth_provider)}"
        return None

    def _id_token(self, provider: AuthProviderEntry) -> str:
        """The token that kubectl has saved. ganger does not renew it: that would spend the refresh token."""
        if provider.name != "oidc":
            removed = provider.name in ("azure", "gcp", "openstack")
            problem = "Kubernetes 1.26 has removed the" if removed else "kubectl has no"
            raise BadKubeconfig(
                f"user {self._name!r}: {problem} auth-provider {provider.name!r}: "
                "write the kubeconfig again with the current tool of your provider"
            )
        token = (provider.config or {}).get("id-token")
        if not token or _has_expired(token):
            raise CredentialsFailed(
                f"the id-token of user {self._name!r} {'has expired' if token else 'is missing'}: "
                "kubectl renews it, so run `kubectl version` with this context, then ask again"
            )
        return token

    def certificate(self) -> Certificate | None:
        """The client certificate, if the user has one. Raises CredentialsFailed."""
        user = self._user
        chain = data_or_file(user.client_certificate_data, user.client_certificate)
        key = data_or_file(user.client_key_data, user.client_key)
        if chain and key:
            return Certificate(chain, key)
        if self._plugin is not None:
            printed = self._plugin.credential()
            if printed.client_certificate_data and printed.client_key_data:
                return Certificate(printed.client_certificate_data.encode(), printed.client_key_data.encode())
        return None

    def renew(self) -> bool:
        """Have new credentials for the next request; False if there are no others."""
        if self._plugin is not None:
            self._plugin.forget()
        return self._plugin is not None or self._user.token_file is not None


class _TokenClaims(msgspec.Struct, frozen=True):
    exp: float


def _has_expired(token: str) -> bool:
    """Whether a JSON Web Token says so itself."""
    try:
        claims = msgspec.json.decode(urlsafe_b64decode(token.split(".")[1] + "=="), type=_TokenClaims)
    except (IndexError, ValueError, msgspec.DecodeError):
        return False  # the API server will judge it
    return claims.exp <= time.time()
