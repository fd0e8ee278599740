"""Builds a server's access policy from its options, and refuses what is unsafe or cannot work."""

import logging
import ssl
from collections.abc import Iterator
from contextlib import closing, contextmanager
from ipaddress import ip_address
from pathlib import Path

from ganger.api.access import AccessPolicy
from ganger.api.auth.reviews import KubernetesAuthority
from ganger.api.auth.server_options import KUBERNETES, NO_AUTH, AccessOptions, ServerOptions
from ganger.api.auth.token_file import TokenFile
from ganger.domain.errors import GangerError
from ganger.sources.api_server.opening import resolve_cluster_access

log = logging.getLogger("ganger.auth")


class BadServerOptions(GangerError):
    """The options would make a server that is unsafe, or cannot work."""


@contextmanager
def access_policy_from_options(options: AccessOptions, cluster: str) -> Iterator[AccessPolicy]:
    """Yield the access policy for the options. Raises BadServerOptions, BadTokenFile, ClusterError."""
    if options.token_audiences and options.auth != KUBERNETES:
        raise BadServerOptions("--token-audience is only for --auth kubernetes")
    if "" in options.token_audiences:
        raise BadServerOptions("--token-audience must not be empty")
    if options.auth is None or options.auth == NO_AUTH:
        yield AccessPolicy(None, options.read_only)
    elif options.auth == KUBERNETES:
        access = resolve_cluster_access(options.context, options.kubeconfig)
        with closing(KubernetesAuthority(access, cluster, audiences=options.token_audiences)) as reviews:
            reviews.check_reviews_allowed()
            yield AccessPolicy(reviews, options.read_only)
    else:
        yield AccessPolicy(TokenFile(Path(options.auth), cluster), options.read_only)


def require_auth_if_exposed(options: ServerOptions, address: str) -> None:
    """Raise BadServerOptions if the server listens on a non-loopback address without `--auth`."""
    if ip_address(address).is_loopback:
        return
    if options.auth is None:
        raise BadServerOptions(
            f'--host "{options.host}": other machines can reach this address: '
            "give --auth kubernetes, --auth FILE, or --auth none to allow everything to everyone"
        )
    if options.auth == NO_AUTH:
        log.warning("--auth none: everyone who can reach this server has full access")
    elif options.tls_cert is None:
        log.warning("without --tls-cert, tokens reach this server in plain text")


def check_tls(certificate: Path | None, key: Path | None) -> None:
    """Raise BadServerOptions unless both files are None, or a certificate and its key."""
    if (certificate is None) != (key is None):
        raise BadServerOptions("give both --tls-cert and --tls-key")
    if certificate is None:
        return
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(certificate, key, password="")
    except OSError as error:
        raise BadServerOptions(
            f"--tls-cert {certificate}, --tls-key {key}: must be a certificate and its private key, "
            f"in PEM and without a password: {error.strerror}"
        ) from error
