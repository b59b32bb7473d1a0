"""The `quorate` command, the single entry point for administering quorate itself.

Each subcommand has a module in this package. That module is imported only when the subcommand is used, so
`quorate --help` and a mistyped subcommand respond quickly. Usage errors exit with 64, as in Pacemaker's commands.
"""

from __future__ import annotations

import importlib
import sys
from collections.abc import Sequence
from typing import NoReturn

import click

from .wrapper import run_and_exit

# name -> (module, attribute, one line of help)
SUBCOMMANDS: dict[str, tuple[str, str, str]] = {
    "run": ("quorate.cli.run", "run", "Run quorate on this node until it is told to stop."),
    "remote": (
        "quorate.cli.remote",
        "run",
        "Run services on this machine for a cluster of which it is not a member.",
    ),
    "remote-key": ("quorate.cli.remote_key", "remote_key_command", "Make the key file of a remote node."),
    "dot": ("quorate.cli.dot", "dot", "Draw the actions that the cluster would do now."),
    "history": (
        "quorate.cli.history",
        "history",
        "Show who changed the configuration, and restore an old one.",
    ),
    "explain": (
        "quorate.cli.explain",
        "explain",
        "Explain where a resource runs, or what happened in an incident.",
    ),
    "stop": ("quorate.cli.stop", "stop", "Move the services of this node to other nodes, and stop it."),
    "reload": (
        "quorate.cli.reload",
        "reload",
        "Change this node to the installed version while its services run.",
    ),
    "leave": ("quorate.cli.leave", "leave", "Remove this node from the cluster for good."),
    "status": (
        "quorate.cli.status",
        "status",
        "Show the members of the cluster, the quorum, and what this node may do.",
    ),
    "usage": (
        "quorate.cli.usage",
        "usage",
        "Show how much memory and CPU each service needs, and whether it fits elsewhere.",
    ),
    "links": ("quorate.cli.links", "links", "Show the state of the heartbeat links to each other node."),
    "arbiters": ("quorate.cli.arbiters", "arbiters", "Show the answer of each arbiter."),
    "console": (
        "quorate.cli.console",
        "console",
        "Open the console in a browser, or end a user's sessions.",
    ),
    "token": (
        "quorate.cli.token",
        "token",
        "Create, list and revoke the tokens of programs for the console.",
    ),
    "answer": ("quorate.cli.answer", "answer", "Answer an alert that asks for a decision."),
    "takeover": ("quorate.cli.takeover", "takeover", "Start the failover from a lost node now, or forbid it."),
    "alert": ("quorate.cli.alert", "alert", "Send a test alert, or another alert."),
    "keygen": ("quorate.cli.keygen", "keygen", "Create the key file of the cluster, or change the key."),
    "key": ("quorate.cli.key", "key", "Show which key each node has, or read the key file again."),
    "init": ("quorate.cli.init", "init", "Write the first quorate.toml of a cluster."),
    "invite": ("quorate.cli.invite", "invite", "Give quorate.toml and the key to new nodes."),
    "join": (
        "quorate.cli.join",
        "join",
        "Get quorate.toml and the key from a node where `quorate invite` runs.",
    ),
    "node": (
        "quorate.cli.node",
        "node",
        "List, add, remove, rename or replace nodes while the cluster runs.",
    ),
    "link": (
        "quorate.cli.link",
        "link",
        "List, add, change or remove heartbeat links while the cluster runs.",
    ),
    "set": (
        "quorate.cli.set",
        "set_options",
        "Set token_ms, votes, or an option of [quorum] on all nodes.",
    ),
    "arbiter": ("quorate.cli.arbiter", "arbiter", "Add, change or remove arbiters while the cluster runs."),
    "engine": ("quorate.cli.engine", "engine", "Change between quorate's own heartbeats and Corosync."),
    "settings": (
        "quorate.cli.settings",
        "settings",
        "Show the settings that the nodes share, and files that differ.",
    ),
    "apply": (
        "quorate.cli.apply",
        "apply",
        "Make the cluster match one document with its settings, nodes and resources.",
    ),
    "import": (
        "quorate.cli.import_",
        "import_",
        "Change a running cluster from Pacemaker or keepalived to quorate.",
    ),
    "setup": (
        "quorate.cli.setup",
        "setup",
        "Install commands, agents and units (after pip, pipx or uv).",
    ),
    "confinement": (
        "quorate.cli.confinement",
        "confinement",
        "Show what SELinux or AppArmor confines, or switch that off.",
    ),
    "check": ("quorate.cli.check", "check", "Check quorate.toml and whether this machine fits it."),
    "doctor": ("quorate.cli.doctor", "doctor", "Show what this cluster needs to be safe, and what to do."),
    "prove": ("quorate.cli.prove", "command", "Simulate every single fault on this cluster's configuration."),
    "drill": (
        "quorate.cli.drill",
        "drill",
        "Check whether a service could fail over, or really fail it over.",
    ),
    "update": ("quorate.cli.update", "update", "Install updates and reboot, one node after the other."),
    "updater": (
        "quorate.cli.updater",
        "updater",
        "Do this node's part of `quorate update` (systemd starts this).",
    ),
    "detect": (
        "quorate.cli.detect",
        "detect",
        "Check from outside whether a cluster is split into two parts.",
    ),
    "storage": (
        "quorate.cli.storage",
        "storage",
        "Create, show, change and give back the RAID sets of two controllers.",
    ),
    "claim": (
        "quorate.cli.claim",
        "claim",
        "Claim a name for this node, or run a command on one node at a time.",
    ),
    "store": (
        "quorate.cli.store",
        "store",
        "Show the store of two nodes, or open it after the loss of a disk.",
    ),
    "fronts": (
        "quorate.cli.fronts",
        "fronts",
        "Serve the volumes that two controllers export (an agent starts this).",
    ),
    "disk": ("quorate.cli.disk", "disk", "Create, show and check a quorum disk."),
    "demo": ("quorate.cli.demo", "demo", "Show a failover on this machine: start three nodes, kill the active one."),
    "lab": ("quorate.cli.lab", "lab", "Run test clusters on this machine, to rehearse failures."),
    "replay": (
        "quorate.cli.replay",
        "replay",
        "Show what each node knew at a moment, from its recording.",
    ),
    "what-if": (
        "quorate.cli.what_if",
        "what_if",
        "Show what another setting would have changed in an incident.",
    ),
    "simulate": (
        "quorate.cli.simulate",
        "simulate",
        "Run simulated clusters with random faults, in virtual time.",
    ),
}


class _LazyGroup(click.Group):
    """A click group whose commands are imported when they are called; help needs no import."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(SUBCOMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        entry = SUBCOMMANDS.get(cmd_name)
        if entry is None:
            return None
        module, attribute, _ = entry
        command = getattr(importlib.import_module(module), attribute)
        assert isinstance(command, click.Command)
        return command

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        with formatter.section("Commands"):
            formatter.write_dl([(name, text) for name, (_, _, text) in SUBCOMMANDS.items()])


@click.command(cls=_LazyGroup, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(None, "-V", "--version", package_name="quorate", prog_name="quorate")
def quorate() -> None:
    """Run and administer a high-availability cluster.

    `quorate COMMAND --help` explains a command. To configure services, use `crm`."""


def main(arguments: Sequence[str] | None = None) -> NoReturn:
    """Entry point of the console script."""
    args = sys.argv[1:] if arguments is None else arguments
    # `quorate claim` keeps the umask: it creates no file, and the command that it runs inherits the umask.
    run_and_exit(quorate, arguments, keeps_umask="claim" in args[:1])


if __name__ == "__main__":
    main()
