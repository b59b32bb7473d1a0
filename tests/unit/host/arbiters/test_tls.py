"""Certificates made by plain openssl must be accepted.

They have no key usage and no authority key identifier, so Python 3.13 rejects them by default.
"""

from __future__ import annotations

import contextlib
import datetime
import ipaddress
import socket
import ssl
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest
from click.testing import CliRunner
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import NameOID

from quorate.cli.quorate_arbiter import arbiter
from quorate.host import clock
from quorate.host.arbiters import tls
from quorate.host.arbiters.connection_errors import format_connection_error
from quorate.host.web.certificate import create_certificate
from tests import REPO_ROOT

from .surroundings import load_agent

BEGIN, END = datetime.datetime(2020, 1, 1), datetime.datetime(2120, 1, 1)


@pytest.fixture(autouse=True)
def strict(monkeypatch: pytest.MonkeyPatch) -> None:
    """Verify certificates as strictly as Python 3.13 does."""
    make = ssl.create_default_context

    def strictly(*arguments: object, **options: object) -> ssl.SSLContext:
        context = make(*arguments, **options)  # type: ignore[arg-type]
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    monkeypatch.setattr(ssl, "create_default_context", strictly)


def _sign(
    directory: Path, name: str, issuer: str, signed_by: ec.EllipticCurvePrivateKey | None
) -> ec.EllipticCurvePrivateKey:
    """Create a certificate like `openssl x509 -req`.

    If `signed_by` is None, it is self-signed like `openssl req -x509` with one extension.
    """
    key = ec.generate_private_key(ec.SECP256R1())
    subject, by = (x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)]) for common_name in (name, issuer))
    builder = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(by)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(BEGIN)
        .not_valid_after(END)
        .add_extension(x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))]), False)
    )
    if signed_by is None:
        builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), False)
    certificate = builder.sign(signed_by or key, hashes.SHA256())
    (directory / f"{name}.crt").write_bytes(certificate.public_bytes(Encoding.PEM))
    (directory / f"{name}.key").write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
    return key


@pytest.fixture(params=["by itself", "by an authority"])
def authority(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    """Return the certificate of the issuer of `server.crt`."""
    if request.param == "by itself":
        _sign(tmp_path, "server", "server", None)
        return tmp_path / "server.crt"
    _sign(tmp_path, "server", "ours", _sign(tmp_path, "ours", "ours", None))
    return tmp_path / "ours.crt"


@contextlib.contextmanager
def _server(directory: Path) -> Iterator[int]:
    context = tls.server_context(str(directory / "server.crt"), str(directory / "server.key"), checks_time=False)
    with socket.create_server(("127.0.0.1", 0)) as listening:

        def talk() -> None:
            with contextlib.suppress(OSError), context.wrap_socket(listening.accept()[0], server_side=True) as there:
                there.sendall(b"here")

        thread = threading.Thread(target=talk, daemon=True)
        thread.start()
        yield listening.getsockname()[1]
        thread.join()


def _reaches(context: ssl.SSLContext, directory: Path) -> bytes:
    with _server(directory) as port, socket.create_connection(("127.0.0.1", port)) as plain:
        with context.wrap_socket(plain, server_hostname="127.0.0.1") as there:
            return there.recv(9)


def test_strict_python_rejects_them_by_default(tmp_path: Path):
    _sign(tmp_path, "server", "ours", _sign(tmp_path, "ours", "ours", None))
    with pytest.raises(ssl.SSLCertVerificationError, match="Missing Authority Key Identifier"):
        _reaches(ssl.create_default_context(cafile=str(tmp_path / "ours.crt")), tmp_path)


def test_the_daemon_accepts_them(authority: Path, tmp_path: Path):
    assert _reaches(tls.client_context(str(authority)), tmp_path) == b"here"


def test_the_lock_resource_accepts_them(authority: Path, tmp_path: Path):
    from types import SimpleNamespace
    from urllib.parse import urlsplit

    configuration = SimpleNamespace(
        client="", parts=urlsplit("https://127.0.0.1"), ca_file=str(authority), interface="plain"
    )
    assert _reaches(load_agent("resource/quorate/lock").Service(configuration).context, tmp_path) == b"here"


def test_the_fence_agent_of_the_witness_accepts_them(authority: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    monkeypatch.syspath_prepend(REPO_ROOT / "agents/fence")
    agent = load_agent("fence/fence_quorate_witness")
    options = {"url": "https://127.0.0.1:1", "power_timeout": "1", "server_ca": str(authority)}
    assert _reaches(agent.connection(options)._context, tmp_path) == b"here"


def test_the_certificate_that_init_makes_is_accepted_by_the_strictest(tmp_path: Path):
    arguments = [
        str(tmp_path / "arbiter.toml"),
        "--state-dir",
        str(tmp_path / "state"),
        "--name",
        "127.0.0.1",
        "--name",
        "locks",
    ]
    done = CliRunner().invoke(arbiter, ["init", *arguments])
    assert done.exit_code == 0 and "made for 127.0.0.1, locks" in done.output
    for kind in ("crt", "key"):
        (tmp_path / f"arbiter.{kind}").rename(tmp_path / f"server.{kind}")
    assert (tmp_path / "server.key").stat().st_mode & 0o777 == 0o600
    assert _reaches(ssl.create_default_context(cafile=str(tmp_path / "server.crt")), tmp_path) == b"here"


def test_the_certificate_of_init_suits_a_node_that_has_lost_its_time(tmp_path: Path):
    CliRunner().invoke(arbiter, ["init", str(tmp_path / "arbiter.toml"), "--state-dir", str(tmp_path / "state")])
    certificate = x509.load_pem_x509_certificate((tmp_path / "arbiter.crt").read_bytes())
    assert certificate.not_valid_before_utc.timestamp() == 0
    assert not tls.validity_problem(str(tmp_path / "arbiter.crt"), soon_days=3600)


def test_a_certificate_from_the_future_is_blamed_on_the_clock(tmp_path: Path):
    pair = create_certificate("locks", 30, clock.wall() + 7 * 86_400, names=["127.0.0.1"], is_authority=True)
    (tmp_path / "server.crt").write_text(pair.certificate)
    (tmp_path / "server.key").write_text(pair.key)
    with pytest.raises(ssl.SSLCertVerificationError) as raised:
        _reaches(tls.client_context(str(tmp_path / "server.crt")), tmp_path)
    message = format_connection_error(raised.value, "locks")
    assert "not yet valid" in message and "; correct this machine's clock" in message


def test_init_leaves_a_certificate_that_is_there(tmp_path: Path):
    (tmp_path / "arbiter.crt").write_text("ours")
    done = CliRunner().invoke(arbiter, ["init", str(tmp_path / "arbiter.toml"), "--state-dir", str(tmp_path / "state")])
    assert done.exit_code == 0 and "which was there" in done.output
    assert (tmp_path / "arbiter.crt").read_text() == "ours" and not (tmp_path / "arbiter.key").exists()
