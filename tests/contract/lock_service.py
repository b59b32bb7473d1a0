"""Run a lock service as a separate process on the loopback interface, with a generated certificate."""

from __future__ import annotations

import datetime
import ipaddress
import os
import signal
import socket
import ssl
import subprocess
import sys
import urllib.request
from collections.abc import Sequence
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from quorate.arbiter_servers.lock_service.access import new_token, token_hash
from quorate.host import clock
from tests.ports import free_port
from tests.waiting import PATIENCE_SECONDS, make_punctual, until

SOURCE = Path(__file__).resolve().parents[2] / "src"


def write_certificate(
    directory: Path, *, host: str = "127.0.0.1", name: str = "lock.example.net", days: int = 1
) -> tuple[Path, Path]:
    """Write a self-signed certificate and its key, and return both paths. If `days` is negative, it has expired."""
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "lock service")])
    begin = datetime.datetime(2020, 1, 1, tzinfo=datetime.UTC)
    end = datetime.datetime.fromtimestamp(clock.wall() + days * 86_400, tz=datetime.UTC)
    names = [x509.IPAddress(ipaddress.ip_address(host)), x509.DNSName(name)]
    certificate = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(begin)
        .not_valid_after(end)
        .add_extension(x509.SubjectAlternativeName(names), critical=False)
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(key.public_key()), critical=False)
        .sign(key, hashes.SHA256())
    )
    paths = directory / "arbiter.crt", directory / "arbiter.key"
    paths[0].write_bytes(certificate.public_bytes(serialization.Encoding.PEM))
    paths[1].write_bytes(
        key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    )
    paths[1].chmod(0o600)
    return paths


class LockServiceProcess:
    """A lock service process. Each name in `clients` gets a token. `top` adds top-level lines to the configuration."""

    def __init__(
        self,
        directory: Path,
        clients: Sequence[str],
        *,
        is_tls: bool = True,
        rate_per_s: float = 10_000,
        top: str = "",
        plain: str = "",
    ) -> None:
        self.directory = directory
        self.port, self.plain_port = free_port(), free_port()
        self.tokens = {name: new_token() for name in clients}
        self.scheme = "https" if is_tls else "http"
        self.certificate: Path | None = None
        lines = [
            f'state_dir = "{directory}/state"',
            "ttl_min_ms = 100",
            top,
            "[listen]",
            'address = "127.0.0.1"',
            f"port = {self.port}",
        ]
        if is_tls:
            self.certificate, key = write_certificate(directory)
            lines += [f'certificate = "{self.certificate}"', f'key = "{key}"']
        for name, token in self.tokens.items():
            lines += [
                "[[clients]]",
                f'name = "{name}"',
                f'token_sha256 = "{token_hash(token)}"',
                f"rate_per_s = {rate_per_s}",
            ]
            path = directory / f"{name}.token"
            path.write_text(token + "\n")
            path.chmod(0o600)
        if plain:
            lines += ["[plain]", 'address = "127.0.0.1"', f"port = {self.plain_port}", plain]
        self.config = directory / "arbiter.toml"
        self.config.write_text("\n".join(lines) + "\n")
        self.process: subprocess.Popen[bytes] | None = None
        self.log = directory / "service.log"
        self.run = directory / "run"  # the runtime directory that systemd would provide
        self.program = ""  # Python source to run instead of the service, for a mutant

    @property
    def url(self) -> str:
        return f"{self.scheme}://127.0.0.1:{self.port}"

    @property
    def plain_url(self) -> str:
        return f"http://127.0.0.1:{self.plain_port}"

    def token_file(self, client: str) -> Path:
        return self.directory / f"{client}.token"

    def start(self, *before: str, is_first: bool = True) -> None:
        """Start the service and wait until it answers. `before` is a command prefix, such as `unshare`."""
        state = self.directory / "state"
        if is_first and not state.exists():
            from quorate.arbiter_servers.lock_service.sqlite_store import SqliteStore

            SqliteStore(state, is_first_use=True).close()
        program = ["-c", self.program] if self.program else ["-m", "quorate.cli.quorate_arbiter"]
        argv = [*before, sys.executable, *program, "run", "--config", str(self.config)]
        self.run.mkdir(exist_ok=True)
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                argv,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
                env={**os.environ, "PYTHONPATH": str(SOURCE), "RUNTIME_DIRECTORY": str(self.run)},
            )
        make_punctual(self.process.pid)
        until(lambda: self._listens() or self._has_ended(), lambda: self.log.read_text()[-2000:])
        if self._has_ended():
            raise AssertionError(f"the lock service does not start: {self.log.read_text()[-2000:]}")

    def _has_ended(self) -> bool:
        return self.process is None or self.process.poll() is not None

    def _listens(self) -> bool:
        context = ssl.create_default_context(cafile=str(self.certificate)) if self.certificate else None
        try:
            with urllib.request.urlopen(f"{self.url}/healthz", timeout=5, context=context) as answer:
                return bool(answer.status == 200)
        except OSError:
            return False

    def _is_port_closed(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) != 0

    def signal(self, number: signal.Signals) -> None:
        assert self.process is not None
        os.killpg(self.process.pid, number)

    def kill(self) -> None:
        """Send SIGKILL and wait until the process has exited."""
        if self.process is not None and self.process.poll() is None:
            self.signal(signal.SIGKILL)
            # Under `unshare --fork`, the service is a grandchild, which can outlive the process that is awaited here.
            until(self._is_port_closed, lambda: "the killed lock service still listens")
        if self.process is not None:
            self.process.wait(PATIENCE_SECONDS)

    def stop(self) -> int:
        assert self.process is not None
        self.signal(signal.SIGTERM)
        return self.process.wait(PATIENCE_SECONDS)

    def __enter__(self) -> LockServiceProcess:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()
