"""Creates the TLS contexts of clients and servers, such as those of the lock service and the witness, and checks their
certificate files.
"""

from __future__ import annotations

import contextlib
import ssl
from datetime import UTC
from pathlib import Path

from quorate.host import clock


class TlsError(Exception):
    """A certificate, key or CA file cannot be used. The message is one sentence that includes the remedy."""


def _check_readable(path: str, label: str) -> None:
    try:
        with open(path, "rb") as file:
            file.read(1)
    except OSError as error:
        raise TlsError(
            f"{label} {path}: cannot be read: {error.strerror}; correct its path or its permissions"
        ) from None


def server_context(certificate: str, key: str, *, checks_time: bool = True) -> ssl.SSLContext:
    """Return a TLS context for a server.

    With `checks_time`, also check that the certificate is valid now, which imports a large library. Raises `TlsError`.
    """
    _check_readable(certificate, "certificate")
    _check_readable(key, "key")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    try:
        context.load_cert_chain(certificate, key, password=lambda: "")
    except ssl.SSLError as error:
        if error.reason == "KEY_VALUES_MISMATCH":
            raise TlsError(f"key {key}: is not the key of {certificate}; give the two that belong together") from None
        raise TlsError(
            f"certificate {certificate} and key {key}: cannot be used as PEM without a password ({error.reason})"
        ) from None
    problem = validity_problem(certificate) if checks_time else ""
    if problem:
        raise TlsError(problem)
    return context


def renew(context: ssl.SSLContext, certificate: str, key: str, *, checks_time: bool = True) -> None:
    """Reload the certificate and the key for all new connections. Raises `TlsError`, and then the previous certificate
    stays in use.
    """
    server_context(certificate, key, checks_time=checks_time)
    context.load_cert_chain(certificate, key)


def client_context(ca_file: str = "") -> ssl.SSLContext:
    """Return a TLS context for a client that verifies the chain and the host name.

    `ca_file` is a PEM file with the CA certificate. If it is empty, the system's CAs are used. Raises `TlsError`.

    Since 3.13, Python requires extensions that plain openssl does not write (key usage, authority key identifier). Many
    sites have certificates without them, and refusing those gains nothing, so the strict check is off and all versions
    accept the same certificates.
    """
    if ca_file:
        _check_readable(ca_file, "authority")
    try:
        context = ssl.create_default_context(cafile=ca_file or None)
    except ssl.SSLError:
        raise TlsError(
            f"authority {ca_file}: holds no certificate in PEM form; give the one that signed the server's"
        ) from None
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


def reload_authority(context: ssl.SSLContext, ca_file: str, error: BaseException) -> None:
    """Reload the CA file if `error` is a certificate verification error. The file may have been updated for a renewed
    certificate.
    """
    if ca_file and isinstance(error, ssl.SSLCertVerificationError):
        with contextlib.suppress(OSError):
            context.load_verify_locations(ca_file)


def validity_problem(certificate: str, *, soon_days: int = 0) -> str:
    """Return a one-sentence problem if the certificate is not valid now or expires within `soon_days`, and ""
    otherwise. Raises `TlsError`.
    """
    from cryptography import x509

    _check_readable(certificate, "certificate")
    try:
        parsed_certificate = x509.load_pem_x509_certificate(Path(certificate).read_bytes())
    except ValueError:
        return f"certificate {certificate}: is not a certificate in PEM form; give another"
    now = clock.wall()
    valid_from = int(parsed_certificate.not_valid_before_utc.astimezone(UTC).timestamp())
    valid_until = int(parsed_certificate.not_valid_after_utc.astimezone(UTC).timestamp())
    if now < valid_from:
        start_date = f"{parsed_certificate.not_valid_before_utc:%F}"
        return f"certificate {certificate}: is not valid before {start_date}; correct this machine's clock or the certificate"
    if now >= valid_until:
        return f"certificate {certificate}: has expired on {parsed_certificate.not_valid_after_utc:%F}; renew it"
    if now >= valid_until - soon_days * 86_400:
        return (
            f"certificate {certificate}: expires on {parsed_certificate.not_valid_after_utc:%F}; renew it before then"
        )
    return ""
