"""Help texts, made of the tables of the levels; an example stands at every command."""

from __future__ import annotations

from ..terminal import paragraph
from . import levels
from .levels import Command, Level

_KEYS = (
    ("help [LEVEL] [COMMAND]", "help for a level or a command"),
    ("ls", "commands and levels here"),
    ("up, ..", "leave this level"),
    ("back", "go where you were before"),
    ("cd PATH", "go to a level: cd /configure"),
    ("quit, bye, exit", "end the shell"),
)


def command_help(level: Level, command: Command) -> str:
    lines = [f"{command.name}: {command.summary}", "", f"Usage: {command.name} {command.usage}".rstrip()]
    if command.aliases:
        lines.append(f"Also called: {', '.join(command.aliases)}")
    if command.older:
        lines.append(f"Called in former versions: {', '.join(command.older)}")
    if command.details:
        lines += ["", *paragraph(command.details, 78)]
    if command.example:
        lines += ["", "Example:", f"  crm {command.example}"]
    return "\n".join(lines)


def level_help(level: Level) -> str:
    shown = [command for command in level.commands if not command.hidden]
    width = max((len(command.name) for command in shown), default=0)
    lines = [level.summary, "", "Commands:"]
    lines += [f"  {command.name:<{width}}  {command.summary}" for command in shown]
    if level.sublevels:
        lines += ["", f"Levels below: {', '.join(level.sublevels)}"]
    lines += ["", *_common()]
    return "\n".join(lines)


def overview(level: Level) -> str:
    lines = ["The shell of the cluster", "", "Levels:"]
    names = list(levels.top_levels())
    width = max((len(name) for name in names), default=0)
    lines += [f"  {name:<{width}}  {levels.level(name).summary}" for name in names]
    lines += ["", "Commands:"]
    lines += [f"  {command.name:<{width}}  {command.summary}" for command in level.commands if not command.hidden]
    lines += ["", *_common()]
    return "\n".join(lines)


def _common() -> list[str]:
    width = max(len(keys) for keys, _ in _KEYS)
    return ["Everywhere:", *(f"  {keys:<{width}}  {text}" for keys, text in _KEYS)]


# ---- words that this shell lacks -------------------------------------------------------------------------------------
# Words of crmsh and pcs that this shell does not have, with who does it here. Nothing is done, and the exit code says so.


_NODES = "the nodes stand in quorate.toml, and with Corosync in corosync.conf too: change the files on all nodes"
_TOLD = {
    "script": "there are no wizards; `crm configure assist` and `crm configure template` build common patterns",
    "cibstatus": "`crm_simulate --live-check --simulate` with --node-down, --node-fail or --op-inject shows what would happen",
    "cluster.enable": "`systemctl enable quorate` starts this node with its machine",
    "cluster.disable": "`systemctl disable quorate` leaves this node stopped when its machine starts",
    "cluster.run": "commands on other nodes are run by ssh, not by the cluster",
    "cluster.copy": "files are copied by scp; the configuration copies itself",
    "cluster.diff": "files of other nodes are compared by ssh; the configuration is the same on all",
    "cluster.crash_test": "`quorate doctor` says what is missing; `stonith_admin --reboot NODE` tries the fencing",
    "configure.graph": "`quorate dot --svg -o FILE` draws what the cluster would do",
    "resource.create": "`crm configure primitive NAME AGENT` makes a resource",
    "resource.update": "`crm resource param NAME set PARAMETER VALUE` changes a parameter",
    "resource.delete": "`crm configure delete NAME` deletes a resource",
    "resource.secret": "`cibsecret set RESOURCE PARAMETER VALUE` keeps a value out of the CIB; `cibsecret --help` has the rest",
    "corosync.add-node": _NODES,
    "corosync.del-node": _NODES,
}
_OF_LEVEL = {
    "history": "`crm history timeline`, `failures` and `transitions` tell what happened; `crm_report -f TIME` collects the logs",
    "options": "`crm options show` lists the options there are, `crm options set NAME VALUE` changes one",
}


def remedy(place: str) -> str | None:
    """What to use instead of a command of crmsh that this shell lacks, or None. `place`: LEVEL.WORD, or the word alone at the top."""
    return _TOLD.get(place.replace("_", "-")) or _TOLD.get(place) or _OF_LEVEL.get(place.partition(".")[0] if "." in place else "")
