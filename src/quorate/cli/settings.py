"""`quorate settings`: show the settings that the nodes share, and resolve files that differ from them.

The *agreed* settings are the part of quorate.toml that the cluster has committed for all nodes. Their `epoch` counts
the changes. Each node also keeps a copy in its own quorate.toml, which somebody may have edited. Such an edit can be
adopted by the cluster, or discarded.
"""

from __future__ import annotations

import click
import msgspec

from quorate.model.settings.agreed import describe_differences
from quorate.model.settings.raw import to_raw
from quorate.model.settings.text import format_shared_part
from quorate.model.words import in_words
from quorate.tools.changes.cluster import SettingsClient
from quorate.tools.changes.proposal import (
    ChangeOptions,
    ask_confirmation,
    propose_settings,
    run_reporting_errors,
    settings_change_command,
)
from quorate.tools.command_line.staging import config_option
from quorate.tools.failure import CommandFailed, Exit

from .json_output import json_option, print_json


@click.group(invoke_without_command=True)
@json_option
@click.pass_context
def settings(context: click.Context, as_json: bool) -> int:
    """Show the settings that the nodes share, and compare them with each quorate.toml.

    If somebody has edited a quorate.toml, you can adopt or discard the edit."""
    if context.invoked_subcommand is not None:
        return Exit.OK
    return run_reporting_errors(lambda: _print_shared_settings(None, as_json))


@settings.command()
@config_option
@json_option
def show(config: str | None, as_json: bool) -> int:
    """Print the settings that the nodes share, in the format of quorate.toml."""
    return run_reporting_errors(lambda: _print_shared_settings(config, as_json))


def _print_shared_settings(config: str | None, as_json: bool) -> int:
    cluster_settings = SettingsClient(config).shared_settings
    if as_json:
        print_json({"epoch": cluster_settings.epoch, "settings": msgspec.to_builtins(to_raw(cluster_settings))})
        return Exit.OK
    click.echo(f"# agreed by all nodes, change number {cluster_settings.epoch}")
    click.echo(format_shared_part(cluster_settings), nl=False)
    return Exit.OK


@settings.command()
@config_option
@json_option
def diff(config: str | None, as_json: bool) -> int:
    """Show where a quorate.toml differs from the shared settings.

    The exit code is 1 if one differs. Otherwise it is 69 if a node is offline or does not answer."""
    return run_reporting_errors(lambda: _print_differences(SettingsClient(config), as_json=as_json))


def _print_differences(cluster: SettingsClient, *, as_json: bool = False, is_online_only: bool = False) -> int:
    """Print how each node's quorate.toml differs from the agreed settings, and return the exit code."""
    # each node's report, which includes the settings in its own file
    answers = cluster.check_settings_on_nodes(cluster.shared_settings)
    differences: dict[str, list[str]] = {}
    for name, report in answers.by_node.items():
        changes = (
            ("it cannot be used",)
            if report.file_settings is None
            else ()
            if report.is_file_outdated  # the file only has an older version of the agreed settings
            else describe_differences(cluster.shared_settings.without_change_state, report.file_settings)
        )
        differences[name] = [in_words(change) for change in changes]
    has_differences = any(differences.values())
    problems = dict(answers.problems)
    for node in () if is_online_only else cluster.shared_settings.nodes:
        if node.name not in differences:
            problems.setdefault(node.name, "it is offline, so its file was not compared")
    exit_code = Exit.ERROR if has_differences else Exit.UNAVAILABLE if problems else Exit.OK
    if as_json:
        nodes = [
            {"node": name, "differences": differences.get(name), "problem": problems.get(name)}
            for name in sorted({*differences, *problems})
        ]
        print_json({"nodes": nodes})
        return exit_code
    for name, texts in differences.items():
        for text in texts:
            click.echo(f"{name}: {text}")
    for name, problem in problems.items():
        click.echo(f"warning: {name}: {problem}", err=True)
    if has_differences:
        click.echo(
            "`quorate settings adopt NODE` makes a file the cluster's; `quorate settings discard` rewrites the files."
        )
    return exit_code


@settings.command()
@click.argument("node", required=False)
@settings_change_command
def adopt(cluster: SettingsClient, options: ChangeOptions, node: str | None) -> int:
    """Use the quorate.toml of NODE (default: this node) as the settings of all nodes."""
    name = node or cluster.settings.node
    answers = cluster.check_settings_on_nodes(cluster.shared_settings)
    report = answers.by_node.get(name)
    if report is None:
        raise CommandFailed(Exit.NOSUCH, f"{name}: {answers.problems.get(name, 'there is no such node that is up')}")
    file_settings = report.file_settings
    if file_settings is None:
        raise CommandFailed(Exit.CONFIG, "\n".join(f"{name}: {objection}" for objection in report.objections))
    current_settings = cluster.shared_settings
    propose_settings(
        cluster,
        options,
        msgspec.structs.replace(file_settings, epoch=current_settings.epoch, cluster_id=current_settings.cluster_id),
        allow_edited_files=True,
    )
    return Exit.OK


@settings.command()
@settings_change_command
def discard(cluster: SettingsClient, options: ChangeOptions) -> int:
    """Write the shared settings into quorate.toml on all online nodes. The old file is kept as *.old."""
    exit_code = _print_differences(cluster, is_online_only=True)
    if exit_code == Exit.UNAVAILABLE:
        raise CommandFailed(exit_code, "not every online node has answered; nothing is written, try again")
    if exit_code == Exit.OK:
        click.echo("Nothing to do: the files of all online nodes say what was agreed.")
        return Exit.OK
    if options.dry_run or not ask_confirmation(options, "Rewrite these files?"):
        return Exit.OK
    cluster.write_settings_files()
    click.echo("Written.")
    return Exit.OK
