"""Explains in one sentence why a connection to a server failed."""

from __future__ import annotations

import os
import ssl

_VALIDITY_ERRORS = (9, 10)  # OpenSSL's codes for a certificate that is not yet valid, and for one that has expired


def format_connection_error(error: BaseException, origin: str, *, authority: str = "server_ca") -> str:
    """Return a message that explains why the connection to `origin` failed. `authority` is the name of the setting for
    the CA file.
    """
    if isinstance(error, ssl.SSLCertVerificationError):
        remedy = f"correct the certificate, or specify its CA with {authority}"
        if error.verify_code in _VALIDITY_ERRORS:
            remedy = "correct this machine's clock, or replace the certificate"
        return f"{origin}: its certificate is not accepted: {error.verify_message.rstrip('.')}; {remedy}"
    if isinstance(error, ssl.SSLError):
        return f"{origin}: TLS failed: {(error.reason or 'the connection was cut').lower().replace('_', ' ')}; is it https?"
    if isinstance(error, TimeoutError):
        return f"{origin}: no answer in time"
    if isinstance(error, OSError):
        reason = (
            os.strerror(error.errno) if error.errno and error.errno > 0 else error.strerror
        )  # asyncio's own message is longer
        return f"{origin}: {reason or error}"
    return f"{origin}: {error}"
