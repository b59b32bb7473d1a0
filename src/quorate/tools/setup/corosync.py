"""Corosync's configuration file and key, for clusters that use Corosync as their membership and messaging engine.

`quorate init` writes them with `write_corosync_files`, and `quorate check` validates them with `examine_corosync`.

In a `MachineProblem`, `localized_message` is the localizable message with its remedy, and `lines` are the commands that
fix the problem. `is_refused` means that this user was not permitted to make the check.
"""

from __future__ import annotations

import os
import secrets
import stat
from collections.abc import Iterator
from ipaddress import ip_address
from pathlib import Path

import click

from quorate.base import atomic_file, locations
from quorate.model.messages.peer_requests import MachineProblem
from quorate.model.sentences import say, with_remedy
from quorate.model.settings import Settings
from quorate.model.settings import corosync as corosync_conf
from quorate.tools.node.node_files import write_atomically

from ..failure import Exit


def write_corosync_files(settings: Settings, conf_path: Path | None, force: bool) -> int:
    """Write corosync.conf from the settings, create a key if there is none, and return the exit code.

    An existing file is replaced only with `force`, or if it is the package's example.
    """
    target = conf_path or locations.corosync_conf_path()
    key_path = target.with_name("authkey")
    existing_text = target.read_text(errors="replace") if target.exists() and not force else ""
    if is_packaged_example(existing_text):
        click.echo(f"{target}: the example of the package, which names no other machine, is replaced.")
    elif existing_text:
        problems = corosync_conf.check_conf(existing_text, settings, str(target))
        if any(problem.severity == "error" for problem in problems):
            for problem in problems:
                click.echo(f"{problem.severity}: {problem}", err=True)
            click.echo(
                f"error: {target} exists and does not match the settings; correct it, or replace it with --force",
                err=True,
            )
            return Exit.EXISTS
        click.echo(f"{target}: exists and matches the settings; left unchanged.")
        return 0
    try:
        text = corosync_conf.format_conf(
            settings, key_file="" if str(key_path) == corosync_conf.KEY_FILE_DEFAULT else os.path.abspath(key_path)
        )
    except ValueError as error:
        click.echo(f"error: {error}", err=True)
        return Exit.CONFIG
    try:
        write_atomically(target, text, 0o644)
        if not key_path.exists():
            atomic_file.create(key_path, secrets.token_bytes(corosync_conf.KEY_BYTES), 0o400)
            click.echo(f"{key_path}: new key for Corosync. Copy it to every node (owner root, mode 0400).")
    except OSError as error:
        click.echo(
            f"error: {target} cannot be written ({error.strerror}); run as root or use --corosync-conf", err=True
        )
        return Exit.CANTCREAT
    click.echo(f"{target}: written. Copy it to every node: it is the same on all.")
    return 0


def is_packaged_example(text: str) -> bool:
    """Return whether a corosync.conf is the example that the package ships.

    The example has a single node with loopback addresses, so no cluster can be using it.
    """
    try:
        nodes = corosync_conf.parse_conf(text, "").merged_section("nodelist").subsections("node")
        addresses = [value for node in nodes for key, value in node.values.items() if key.endswith("_addr")]
        return len(nodes) == 1 and bool(addresses) and all(ip_address(address).is_loopback for address in addresses)
    except (corosync_conf.ConfError, ValueError):
        return False


def examine_corosync(settings: Settings) -> Iterator[MachineProblem]:
    """Yield the problems with the local Corosync program, configuration file and key, given the settings."""
    if locations.corosync_program() is None:
        message = say("machine.no-corosync")
        yield MachineProblem(
            is_fatal=True,
            place=f"{settings.source}: engine",
            localized_message=message,
            lines=("apt-get install corosync",),
        )
    path = locations.corosync_conf_path()
    try:
        text = path.read_text(errors="replace")
    except FileNotFoundError:
        yield MachineProblem(
            is_fatal=True,
            place=str(path),
            localized_message=with_remedy(say("machine.no-file"), say("machine.write-conf")),
        )
        return
    except OSError as error:
        yield _unreadable_file_problem(path, error)
        return
    problems = corosync_conf.check_conf(text, settings, str(path))
    for problem in problems:
        yield MachineProblem(
            is_fatal=problem.severity == "error", place=problem.location, localized_message=problem.problem_with_remedy
        )
    try:
        key_path = Path(corosync_conf.key_file_path(text, str(path)))
    except corosync_conf.ConfError:
        return  # already reported by the check above
    yield from _examine_key(key_path)


def _unreadable_file_problem(path: Path, error: OSError) -> MachineProblem:
    problem = with_remedy(say("machine.unread", error=error.strerror or ""), say("machine.be-root"))
    return MachineProblem(
        is_fatal=True, place=str(path), localized_message=problem, is_refused=isinstance(error, PermissionError)
    )


def _examine_key(key_path: Path) -> Iterator[MachineProblem]:
    try:
        file_stat = os.stat(key_path)
    except FileNotFoundError:
        yield MachineProblem(
            is_fatal=True,
            place=str(key_path),
            localized_message=with_remedy(say("machine.no-corosync-key"), say("machine.make-corosync-key")),
        )
        return
    except OSError as error:
        yield _unreadable_file_problem(key_path, error)
        return
    problem = corosync_conf.key_file_problem(file_stat.st_size, stat.S_IMODE(file_stat.st_mode), file_stat.st_uid)
    if problem:
        yield MachineProblem(is_fatal=True, place=str(key_path), localized_message=problem)
