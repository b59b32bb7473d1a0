"""Create the TLS certificates that quorate issues itself, with all extensions that the strictest clients require."""

from __future__ import annotations

import datetime
import ipaddress
from collections.abc import Sequence

import msgspec
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, load_pem_private_key
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

_DAY_SECONDS = 86_400


class KeyPair(msgspec.Struct, frozen=True, kw_only=True):
    """A certificate and its key, each as PEM."""

    certificate: str
    key: str


def general_name(text: str) -> x509.GeneralName:
    """Return a host name or IP address as a subject alternative name. Raises `ValueError`."""
    try:
        return x509.IPAddress(ipaddress.ip_address(text))
    except ValueError:
        return x509.DNSName(text)


def create_certificate(
    subject: str,
    days: int,
    now: int,
    *,
    names: Sequence[str] = (),
    is_authority: bool = False,
    signed_by: KeyPair | None = None,
    valid_from: int | None = None,
) -> KeyPair:
    """Create a certificate and its key.

    `names` are the host names and addresses of a server; a certificate authority has none. If `signed_by` is None, the
    certificate is self-signed. `valid_from` extends its validity into the past. Raises `ValueError`.
    """
    private_key = ec.generate_private_key(ec.SECP256R1())
    public_key = private_key.public_key()
    subject_name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, subject[:64])])
    not_before = datetime.datetime.fromtimestamp(
        now - _DAY_SECONDS, tz=datetime.UTC
    )  # The clocks of clients may be behind.
    authority = None if signed_by is None else x509.load_pem_x509_certificate(signed_by.certificate.encode())
    signer = private_key if signed_by is None else load_pem_private_key(signed_by.key.encode(), None)
    assert isinstance(signer, ec.EllipticCurvePrivateKey)
    builder = (
        x509.CertificateBuilder()
        .subject_name(subject_name)
        .issuer_name(subject_name if authority is None else authority.subject)
        .public_key(public_key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(
            not_before if valid_from is None else datetime.datetime.fromtimestamp(valid_from, datetime.UTC)
        )
        .not_valid_after(not_before + datetime.timedelta(days=days))
        .add_extension(x509.BasicConstraints(ca=is_authority, path_length=0 if is_authority else None), critical=True)
        .add_extension(_key_usage(is_authority), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(public_key), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key()), critical=False)
    )
    if names:
        builder = builder.add_extension(
            x509.SubjectAlternativeName([general_name(name) for name in names]), critical=False
        )
        builder = builder.add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
    certificate = builder.sign(signer, hashes.SHA256())
    return KeyPair(
        certificate=certificate.public_bytes(Encoding.PEM).decode(),
        key=private_key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode(),
    )


def _key_usage(is_authority: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=True,
        key_cert_sign=is_authority,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        crl_sign=False,
        encipher_only=False,
        decipher_only=False,
    )


def needs_renewal(
    certificate: str, now: int, *, renew_within_days: int, names: Sequence[str] = (), authority: str = ""
) -> bool:
    """Return whether a certificate must be replaced: it expires within `renew_within_days`, has other names, or was
    signed by another authority.
    """
    try:
        parsed = x509.load_pem_x509_certificate(certificate.encode())
        if names and set(parsed.extensions.get_extension_for_class(x509.SubjectAlternativeName).value) != set(
            map(general_name, names)
        ):
            return True
        if authority:
            parsed.verify_directly_issued_by(x509.load_pem_x509_certificate(authority.encode()))
    except Exception:  # Whatever the error, this is not a valid certificate of ours.
        return True
    return now > parsed.not_valid_after_utc.timestamp() - renew_within_days * _DAY_SECONDS
