"""Where a server listens, and who may use it."""

from dataclasses import dataclass
from pathlib import Path
from typing import Final

KUBERNETES: Final = "kubernetes"
NO_AUTH: Final = "none"


@dataclass(frozen=True, kw_only=True)
class AccessOptions:
    """Who may use a server, and for what.

    `auth` is KUBERNETES, NO_AUTH or the path of a file of tokens; None is allowed only on loopback.
    `context` and `kubeconfig` select the Kubernetes, as for kubectl. Its tokens must be for one of
    `token_audiences`, if there are any.
    """

    allowed_hosts: tuple[str, ...] = ()
    auth: str | None = None
    token_audiences: tuple[str, ...] = ()
    context: str | None = None
    kubeconfig: Path | None = None
    read_only: bool = False


@dataclass(frozen=True, kw_only=True)
class ServerOptions(AccessOptions):
    """The options of `ganger serve`, which opens its own port."""

    host: str
    port: int
    tls_cert: Path | None = None
    tls_key: Path | None = None
