"""The command `quorate-arbiter`, with the subcommands run, check, init and token.

It runs the lock service, a tie-breaker on a machine outside the cluster. After a network split, only the partition that
obtains the lock may continue.

The exit codes are Pacemaker's: 0 success, 1 failure, 64 usage, 73 cannot create, 78 configuration, 108 already exists.
"""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NoReturn
from urllib.parse import urlsplit

import click

from quorate._version import FULL_VERSION
from quorate.arbiter_servers.lock_service import access, config
from quorate.arbiter_servers.lock_service.config import ArbiterConfig
from quorate.base import atomic_file, directories
from quorate.base.optional_files import is_present
from quorate.host import clock
from quorate.host.arbiters import tls
from quorate.model.reports import ExitCode
from quorate.model.settings import Mistake, SettingsError

from .wrapper import load_or_exit, make_server_config_option, run_and_exit

EXPIRY_WARNING_DAYS = 30
CERTIFICATE_VALID_DAYS = 3650  # the validity of the certificate that `init` creates


def load_config(path: Path) -> ArbiterConfig:
    """Read the lock service's configuration file. Raises `SettingsError`."""
    try:
        with open(path, "rb") as file:
            data = file.read(config.FILE_BYTES_MAX + 1)
    except FileNotFoundError:
        problem, remedy = "there is no such file", "make one with `quorate-arbiter init`"
    except OSError as error:
        problem, remedy = f"cannot be read ({error.strerror})", "correct its permissions or its path"
    else:
        return config.parse(data, str(path))
    raise SettingsError([Mistake(source=str(path), line=0, key="", what=problem, remedy=remedy)])


@click.group(context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(FULL_VERSION, "-V", "--version", prog_name="quorate-arbiter")
def arbiter() -> None:
    """The lock service of quorate clusters; it runs on a machine outside the cluster."""


_config_option = make_server_config_option(config.CONFIG_FILE_DEFAULT, "QUORATE_ARBITER_CONFIG")


@arbiter.command()
@_config_option
def run(path: Path) -> int:
    """Serve until stopped by a signal."""
    configuration = load_or_exit(load_config, path)
    from quorate.arbiter_servers.lock_service import server
    from quorate.arbiter_servers.lock_service.store import StoreError

    try:
        return asyncio.run(server.serve(configuration, is_confined=True))
    except (StoreError, tls.TlsError) as error:
        click.echo(f"error: {error}", err=True)
    except OSError as error:
        click.echo(f"error: {path}: cannot listen: {error.strerror}; choose another address or port", err=True)
    return ExitCode.ERROR


@arbiter.command()
@_config_option
def check(path: Path) -> int:
    """Explain what is wrong with the configuration file on this machine."""
    configuration = load_or_exit(load_config, path)
    errors = list(_config_errors(configuration))
    warnings = [] if errors else list(_config_warnings(configuration))
    for text in errors:
        click.echo(f"error: {path}: {text}", err=True)
    for text in warnings:
        click.echo(f"warning: {path}: {text}")
    if errors:
        return ExitCode.CONFIG
    listen = configuration.listen
    plain_note = f", plain on port {configuration.plain.port}" if configuration.plain else ""
    click.echo(
        f"{path}: {len(configuration.clients)} client(s), {'https' if listen.certificate else 'http'} on "
        f"{listen.address} port {listen.port}{plain_note}, store {configuration.store}"
    )
    click.echo("fine" if not warnings else f"usable, with {len(warnings)} warning(s)")
    return 0


def _config_errors(configuration: ArbiterConfig) -> Iterator[str]:
    from quorate.arbiter_servers.lock_service import server
    from quorate.arbiter_servers.lock_service.store import StoreError

    try:
        server.server_tls_context(configuration.listen)
    except tls.TlsError as error:
        yield f"listen: {error}"
    if configuration.store == "etcd":
        try:
            server.open_store(configuration).close()  # this only reads its files; no request is sent yet
        except (StoreError, tls.TlsError) as error:
            yield str(error)
    addresses = [("listen", configuration.listen.address)]
    if configuration.plain is not None:
        addresses.append(("plain", configuration.plain.address))
    for key, address in addresses:
        try:
            server.bind(address, 0).close()
        except OSError as error:
            yield f"{key}.address: {address} is not an address of this machine ({error.strerror}); choose one that `ip address` shows"
    state_dir = Path(configuration.state_dir)
    parent = next((directory for directory in (state_dir, *state_dir.parents) if directory.exists()), Path("/"))
    if configuration.store == "sqlite" and not os.access(parent, os.W_OK | os.X_OK):
        yield f"state_dir: {state_dir} cannot be made or written; run as its owner or choose another"


def _config_warnings(configuration: ArbiterConfig) -> Iterator[str]:
    listen = configuration.listen
    if listen.certificate and not tls.validity_problem(listen.certificate):
        problem = tls.validity_problem(listen.certificate, soon_days=EXPIRY_WARNING_DAYS)
        if problem:
            yield f"listen: {problem}"
    if listen.insecure and not listen.certificate:
        yield "listen.insecure: tokens can be read in transit; give certificate and key"
    for earlier_name, name, owner in config.find_namesakes(configuration.clients):
        yield (
            f"clients: {earlier_name} and {name} may both ask for the same locks as {owner}. If they are two clusters, "
            "one can keep the other from its lock; give each its own `locks`"
        )
    etcd = configuration.etcd
    if etcd.user and any(
        urlsplit(endpoint).scheme == "http" and not _is_loopback(urlsplit(endpoint).hostname or "")
        for endpoint in etcd.endpoints
    ):
        yield "etcd.endpoints: the password can be read in transit; use https"
    for key, path in (
        ("listen.key", listen.key),
        ("etcd.password_file", etcd.password_file),
        ("", configuration.source),
    ):
        try:
            if path and os.stat(path).st_mode & 0o027:
                yield f"{key or 'the file'}: {path} may be read or written by others; chmod 640 {path}"
        except OSError:
            continue  # already reported as an error
    if configuration.plain is not None:
        for client in configuration.plain.clients:
            count = client.network.num_addresses
            if count > 256:
                yield f"plain.clients: {client.name} is a network of {count} addresses: anyone in it may take the lock"


def _is_loopback(host: str) -> bool:
    return host == "localhost" or host == "::1" or host.startswith("127.")


@arbiter.command()
@click.argument("path", type=click.Path(path_type=Path, readable=False), default=config.CONFIG_FILE_DEFAULT)
@click.option("--client", default="n1", show_default=True, help="The first client's name.")
@click.option("--address", default="0.0.0.0", show_default=True, help="Where to listen.")
@click.option("--state-dir", default=config.STATE_DIR_DEFAULT, show_default=True, help="Where the store is.")
@click.option(
    "--name",
    "names",
    multiple=True,
    help="A name or address at which clients reach this machine, for its "
    "certificate; may be repeated. Default: the host's name, and --address.",
)
def init(path: Path, client: str, address: str, state_dir: str, names: tuple[str, ...]) -> int:
    """Write a first configuration with one client to PATH.

    The command also creates an empty lock database, and a certificate unless one exists.
    """
    if is_present(path):
        click.echo(f"error: {path}: exists already; remove it first or give another name", err=True)
        return ExitCode.EXISTS
    token = access.new_token()
    text = config.format_example(
        {
            "token_sha256": access.token_hash(token),
            "client": client,
            "address": address,
            "state_dir": state_dir,
            "directory": str(path.absolute().parent),
        }
    )
    try:
        configuration = config.parse(text.encode(), str(path))
    except SettingsError as error:
        for problem in error.problems:
            click.echo(f"error: {problem}", err=True)
        return ExitCode.USAGE
    from quorate.arbiter_servers.lock_service.sqlite_store import SqliteStore
    from quorate.arbiter_servers.lock_service.store import StoreError

    try:
        directories.make(path.parent, 0o755)
        atomic_file.create(path, text.encode(), 0o640)
    except OSError as error:
        click.echo(f"error: {path}: cannot be made: {error.strerror}", err=True)
        return ExitCode.CANTCREAT
    try:
        SqliteStore(Path(configuration.state_dir), is_first_use=True).close()
    except StoreError as error:
        click.echo(f"warning: {error}", err=True)
    click.echo(f"{path}: written. {_ensure_certificate(configuration.listen, names)}", err=True)
    click.echo(f"The token of {client}, for its token_file (mode 0600), shown only now:", err=True)
    click.echo(token)
    return 0


def _ensure_certificate(listen: config.ListenConfig, names: tuple[str, ...]) -> str:
    """Create a self-signed certificate unless one exists, and return a message that says what to do next."""
    if is_present(Path(listen.certificate)) or is_present(Path(listen.key)):
        return f"It uses {listen.certificate}, which was there; next: `quorate-arbiter check`."
    default_names = [socket.gethostname()] + ([] if listen.address in ("0.0.0.0", "::") else [listen.address])
    subject_names = names or tuple(default_names)
    try:
        write_certificate(Path(listen.certificate), Path(listen.key), subject_names)
    except (OSError, ValueError) as error:
        return (
            f"No certificate could be made for {', '.join(subject_names)} ({error}): give it certificate and key, "
            "then `quorate-arbiter check`."
        )
    return (
        f"{listen.certificate}: made for {', '.join(subject_names)}; copy it to the nodes (server_ca, for the resource ca_file). "
        "Next: `quorate-arbiter check`."
    )


def write_certificate(certificate: Path, key: Path, names: Sequence[str]) -> None:
    """Create a self-signed certificate and its key. Existing files are never replaced.

    `names` are the host names and addresses at which clients reach the service. Raises `OSError` and `ValueError`.
    """
    from quorate.host.web.certificate import create_certificate  # the running service needs no X.509 library

    # Clients also use it as their certificate authority. It is valid from 1970, for a node that has lost its time.
    certificate_and_key = create_certificate(
        "quorate-arbiter", CERTIFICATE_VALID_DAYS, clock.wall(), names=names, is_authority=True, valid_from=0
    )
    atomic_file.create(key, certificate_and_key.key.encode(), 0o600)
    atomic_file.create(certificate, certificate_and_key.certificate.encode(), 0o644)


@arbiter.command()
def token() -> int:
    """Make a token for a client, and the line for the configuration file."""
    secret = access.new_token()
    click.echo(f"The token, for the client's token_file (mode 0600) on {socket.gethostname()} or elsewhere:", err=True)
    click.echo(secret)
    click.echo("In the service's configuration, under [[clients]]:", err=True)
    click.echo(f'token_sha256 = "{access.token_hash(secret)}"')
    return 0


def main(arguments: Sequence[str] | None = None) -> NoReturn:
    """Entry point of the console script."""
    run_and_exit(arbiter, arguments)


if __name__ == "__main__":
    main()
