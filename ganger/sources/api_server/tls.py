"""Builds TLS contexts, which verify the API server and present a client certificate.

Go checks certificates less strictly than Python does, and clusters are made for Go: their
certificates often lack an Authority Key Identifier. So what RFC 5280 asks beyond the chain, the name and the
time is not asked here either, and a trusted certificate need not be that of a root.
"""

import re
import ssl
from functools import lru_cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from ganger.sources.api_server.credentials import Certificate
from ganger.sources.api_server.errors import BadKubeconfig
from ganger.sources.api_server.kubeconfig import ClusterEntry, read_data_or_file

_PEM_BLOCK: Final = re.compile(rb"-----BEGIN CERTIFICATE-----[\sA-Za-z0-9+/=]+-----END CERTIFICATE-----")


def tls_context(cluster: ClusterEntry, certificate: Certificate | None) -> ssl.SSLContext:
    """Return a TLS context with the cluster's CAs and the client certificate. Raises BadKubeconfig."""
    authorities = read_data_or_file(cluster.certificate_authority_data, cluster.certificate_authority)
    insecure = bool(cluster.insecure_skip_tls_verify)
    if authorities:
        return _create_context(authorities, certificate, insecure=insecure)
    return _cached_context_with_system_cas(ssl.get_default_verify_paths(), certificate, insecure=insecure)


@lru_cache(maxsize=1)
def _cached_context_with_system_cas(
    _paths: ssl.DefaultVerifyPaths, certificate: Certificate | None, *, insecure: bool
) -> ssl.SSLContext:
    """Return a TLS context with the system's CAs; cached, since loading them costs ten handshakes.

    Contexts with a cluster's own CAs cannot be shared: connecting to a proxy adds the system's CAs to them.
    """
    return _create_context(None, certificate, insecure=insecure)


def _create_context(
    authorities: bytes | None, certificate: Certificate | None, *, insecure: bool
) -> ssl.SSLContext:
    try:
        context = ssl.create_default_context(cadata=_extract_pem_blocks(authorities) if authorities else None)
    except (ssl.SSLError, ValueError) as error:
        raise BadKubeconfig("certificate-authority in the kubeconfig is not a certificate in PEM") from error
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    if insecure:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    if certificate is not None:
        _load_client_certificate(context, certificate)
    return context


def _extract_pem_blocks(text: bytes) -> str:
    """The certificates in `text`, without the comments that bundles have between them. Raises ValueError."""
    blocks = _PEM_BLOCK.findall(text)
    if not blocks:  # with no text, Python would trust the authorities of this machine
        raise ValueError("no certificate")
    return b"\n".join(blocks).decode()


def _load_client_certificate(context: ssl.SSLContext, certificate: Certificate) -> None:
    """Load the certificate and key through private temporary files, since `ssl` reads only files."""
    with TemporaryDirectory(prefix="ganger-") as folder:
        chain, key = Path(folder, "chain.pem"), Path(folder, "key.pem")
        chain.write_bytes(certificate.chain)
        key.touch(mode=0o600)
        key.write_bytes(certificate.key)
        try:
            context.load_cert_chain(chain, key, password=b"")  # else OpenSSL asks for one on the terminal
        except (ssl.SSLError, ValueError) as error:
            raise BadKubeconfig(
                "the client certificate and key in the kubeconfig do not belong together, or are not in PEM"
            ) from error
