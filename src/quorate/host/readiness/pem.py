"""Facts about certificates and private keys.

Nodes may have their own certificates, as long as a client would accept each. So a server's certificate stands for its
issuer, and a key for the certificate that it belongs to. Source: RFC 7468, RFC 5280.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.types import PublicKeyTypes

from quorate.model.readiness import ReadinessFact

from .digests import FileDigester
from .paths import PEM_BLOCK

_CERTIFICATES_MAX = 8  # per file; a file with more is a CA bundle
_CERTIFICATE_MARKER = "-----BEGIN CERTIFICATE-----"
_PEM_SUFFIXES = (".pem", ".crt", ".cer", ".key")  # Programs skip the text around the blocks of these files.
_PARSE_ERRORS = (ValueError, UnsupportedAlgorithm, x509.DuplicateExtension, x509.UnsupportedGeneralNameType)
_BLOCK_LABEL = re.compile(r"-----BEGIN ([A-Z0-9 ]+)-----")


def comparable_text(path: str, text: str, digester: FileDigester) -> str:
    """Return the text with each block replaced by what must be equal in it."""
    blocks = PEM_BLOCK.findall(text)
    certificates = [block for block in blocks if block.startswith(_CERTIFICATE_MARKER)]
    leaf = certificates[0] if 0 < len(certificates) <= _CERTIFICATES_MAX else None

    def essence(block: str) -> str:
        if block == leaf:
            return _identity(block, digester)
        label = _BLOCK_LABEL.findall(block)[0]
        if "PRIVATE KEY" in label:  # The "key" fact has more.
            return "key"
        return label if "PARAMETERS" in label else "".join(block.split())

    if blocks and path.endswith(_PEM_SUFFIXES):
        return "\n".join(sorted(map(essence, blocks)))
    return PEM_BLOCK.sub(lambda match: essence(match[0]) + "\n" * match[0].count("\n"), text)


def pem_facts(path: str, text: str, named_by: str, digester: FileDigester) -> Iterator[ReadinessFact]:
    """Yield the validity and the names of a file's certificates, and the digests of its public keys."""
    if key_block := next((block for block in PEM_BLOCK.findall(text) if "PRIVATE KEY" in block[:50]), ""):
        yield ReadinessFact("key", path, digester.digest(_public_part(key_block)), named_by)
    if not 0 < text.count(_CERTIFICATE_MARKER) <= _CERTIFICATES_MAX:
        return
    try:
        certificates = x509.load_pem_x509_certificates(text.encode())
        not_after = min(int(certificate.not_valid_after_utc.timestamp()) for certificate in certificates)
        not_before = max(int(certificate.not_valid_before_utc.timestamp()) for certificate in certificates)
        names = sorted(name for name in _dns_names(certificates[0]) if not digester.is_node_specific(name))
        public_key = _format_key(certificates[0].public_key())
    except _PARSE_ERRORS:
        yield ReadinessFact("certificate", path, "damaged", named_by)
        return
    yield ReadinessFact("certificate", path, str(not_after), named_by)
    yield ReadinessFact("certificate-from", path, str(not_before), named_by)
    yield ReadinessFact("certificate-for", path, " ".join(names), named_by)
    yield ReadinessFact("certificate-key", path, digester.digest(public_key), named_by)


def _identity(block: str, digester: FileDigester) -> str:
    """Return what a client relies on: the issuer, or the very certificate if it is self-signed for all nodes."""
    try:
        certificate = x509.load_pem_x509_certificate(block.encode())
        common_names = [str(part.value) for part in certificate.subject.get_attributes_for_oid(x509.OID_COMMON_NAME)]
        if certificate.issuer == certificate.subject:
            is_own = any(map(digester.is_node_specific, (*common_names, *_dns_names(certificate))))
            return "own certificate" if is_own else "".join(block.split())
        authority_keys = [
            extension.value.key_identifier
            for extension in certificate.extensions
            if isinstance(extension.value, x509.AuthorityKeyIdentifier)
        ]
        names = [name for name in common_names if not (_dns_names(certificate) or digester.is_node_specific(name))]
        return digester.digest(f"{certificate.issuer.rfc4514_string()} {authority_keys} {names}")
    except _PARSE_ERRORS:
        return "".join(block.split())


def _dns_names(certificate: x509.Certificate) -> set[str]:
    return {
        name.lower()
        for extension in certificate.extensions
        if isinstance(extension.value, x509.SubjectAlternativeName)
        for name in extension.value.get_values_for_type(x509.DNSName)
    }


def _public_part(block: str) -> str:
    """Return the public key of a private one, or the block itself if it is encrypted or damaged."""
    try:
        key = serialization.load_pem_private_key(block.encode(), None, unsafe_skip_rsa_key_validation=True)
    except (TypeError, *_PARSE_ERRORS):
        return "".join(block.split())
    return _format_key(key.public_key())


def _format_key(key: PublicKeyTypes) -> str:
    return key.public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo).hex()
