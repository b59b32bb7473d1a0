"""The command `quorate-witness`, with the subcommands run, check, example, token and show.

The witness is a third party that gives its *grant* (the right to continue) to one partition of a split cluster, and
cuts the power of the other nodes. The exit codes are Pacemaker's: 0 success, 1 failure, 64 usage, 78 configuration.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NoReturn

import click

from quorate._version import FULL_VERSION
from quorate.arbiter_servers.lock_service import access
from quorate.arbiter_servers.witness import config
from quorate.arbiter_servers.witness.config import WitnessConfig
from quorate.base.requirements import find_unmet_requirement
from quorate.host.arbiters import tls
from quorate.host.process import confinement
from quorate.model.encoding.untrusted import decode_json
from quorate.model.files.toml import FILE_BYTES_MAX
from quorate.model.reports import ExitCode
from quorate.model.settings import Mistake, SettingsError
from quorate.model.text.escaping import escape_one_line
from quorate.model.words import in_words

from .wrapper import load_or_exit, make_server_config_option, run_and_exit


def load_config(path: Path) -> WitnessConfig:
    """Read the witness's configuration file. Raises `SettingsError`."""
    try:
        with open(path, "rb") as file:
            mode = os.fstat(file.fileno()).st_mode
            data = file.read(FILE_BYTES_MAX + 1)
    except OSError as error:
        problem, remedy = f"cannot be read ({error.strerror})", "`quorate-witness example` prints a template"
    else:
        if not mode & 0o077:
            return config.parse(data, str(path))
        problem, remedy = "others may read it, and it describes fence devices", f"chmod 600 {path}"
    raise SettingsError([Mistake(source=str(path), line=0, key="", what=problem, remedy=remedy)])


@click.group(context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(FULL_VERSION, "-V", "--version", prog_name="quorate-witness")
def witness() -> None:
    """The third-party witness of quorate clusters: it gives its grant to one partition and controls the fence devices."""


_config_option = make_server_config_option(config.CONFIG_FILE_DEFAULT, "QUORATE_WITNESS_CONFIG")


@witness.command()
@_config_option
def run(path: Path) -> int:
    """Serve until stopped by a signal."""
    configuration = load_or_exit(load_config, path)
    from quorate.arbiter_servers.lock_service.store import StoreError
    from quorate.arbiter_servers.witness import server
    from quorate.arbiter_servers.witness.power import ForkedAgentRunner

    if unmet := find_unmet_requirement(is_member=False):
        click.echo(f"error: {in_words(unmet)}", err=True)
        return ExitCode.CONFIG
    try:
        forked_runner = ForkedAgentRunner(configuration) if confinement.is_wanted() else None
        return asyncio.run(server.serve(configuration, forked_runner=forked_runner))
    except (StoreError, tls.TlsError) as error:
        click.echo(f"error: {error}", err=True)
    except OSError as error:
        click.echo(
            f"error: {path}: cannot start: {error.strerror or error}; choose another address, port or state_dir",
            err=True,
        )
    return ExitCode.ERROR


@witness.command()
@_config_option
def check(path: Path) -> int:
    """Explain what is wrong with the configuration file on this machine."""
    configuration = load_or_exit(load_config, path)
    unmet = find_unmet_requirement(is_member=False)
    errors = [in_words(unmet)] if unmet else list(_config_errors(configuration))
    for text in errors:
        click.echo(f"error: {path}: {text}", err=True)
    if errors:
        return ExitCode.CONFIG
    for text in _config_warnings(configuration):
        click.echo(f"warning: {path}: {text}")
    node_count = sum(len(cluster.nodes) for cluster in configuration.clusters)
    click.echo(f"{path}: {len(configuration.clusters)} cluster(s), {node_count} nodes: can be used")
    return 0


def _config_errors(configuration: WitnessConfig) -> Iterator[str]:
    from quorate.arbiter_servers.lock_service import server
    from quorate.arbiter_servers.witness import power

    try:
        server.server_tls_context(configuration.listen)
    except tls.TlsError as error:
        yield f"listen: {error}"
    try:
        server.bind(configuration.listen.address, 0).close()
    except OSError as error:
        yield f"listen.address: {configuration.listen.address}: {error.strerror}; choose one that `ip address` shows"
    for cluster in configuration.clusters:
        for node in cluster.nodes:
            for agent, text in power.find_device_problems(node).items():
                yield f"cluster {cluster.name}, node {node.name}, {agent}: {text}"


def _config_warnings(configuration: WitnessConfig) -> Iterator[str]:
    for cluster in configuration.clusters:
        nodes_without_device = [node.name for node in cluster.nodes if not node.power]
        if nodes_without_device:
            yield f"cluster {cluster.name}: no fence device for {', '.join(nodes_without_device)}: the witness cannot fence them"
        for node in cluster.nodes:
            if node.power and node.outlives_fencing:
                yield (
                    f"cluster {cluster.name}: fencing leaves {node.name} running, so a virtual IP can exist twice, "
                    "and claims and Patroni leaders cannot fail over safely; add a power device"
                )


@witness.command()
def example() -> int:
    """Print an example configuration."""
    click.echo(config.EXAMPLE_CONFIG, nl=False)
    return 0


@witness.command()
def token() -> int:
    """Make a token for one node, and the line for the configuration file."""
    secret = access.new_token()
    click.echo("The token, for the node's token_file (mode 0600):", err=True)
    click.echo(secret)
    click.echo("In witness.toml, under that node:", err=True)
    click.echo(f'token_sha256 = "{access.token_hash(secret)}"')
    return 0


@witness.command()
@_config_option
def show(path: Path) -> int:
    """Show the grants and power cuts, the newest last."""
    from quorate.arbiter_servers.witness import record

    configuration = load_or_exit(load_config, path)
    try:
        lines = record.last_lines(Path(configuration.state_dir))
    except FileNotFoundError:
        click.echo("nothing has been granted or cut")
        return 0
    except OSError as error:
        click.echo(f"error: {configuration.state_dir}: {error.strerror}", err=True)
        return ExitCode.ERROR
    for line in lines:
        try:
            entry = decode_json(line)
            timestamp = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(entry.pop("at")))
            prefix = f"{timestamp} {entry.pop('cluster')} {entry.pop('what')}"
            click.echo(escape_one_line(f"{prefix} " + " ".join(f"{key}={value}" for key, value in entry.items())))
        except (ValueError, KeyError, AttributeError, TypeError):
            click.echo(escape_one_line(line))
    return 0


def main(arguments: Sequence[str] | None = None) -> NoReturn:
    """Entry point of the console script."""
    run_and_exit(witness, arguments)


if __name__ == "__main__":
    main()
