"""The command `quorate import [STEP]`, which migrates a Corosync and Pacemaker cluster to quorate.

This module works out quorate's files from the old cluster's, and reports what will differ. The later steps are in
`steps`.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

import click
import msgspec

from quorate import __version__
from quorate.base.locations import config_path, corosync_conf_path
from quorate.core.doctor import Facts, Severity, examine
from quorate.model.cib import Cib
from quorate.model.migration import CannotImport, Difference
from quorate.model.migration.configuration import differences, first_cib
from quorate.model.migration.corosync import Imported, imported
from quorate.model.migration.members import KnownMembers
from quorate.model.sentences import say
from quorate.model.settings import corosync as corosync_conf
from quorate.model.words import in_words
from quorate.tools.commands import agents
from quorate.tools.failure import CommandFailed, Exit, fail
from quorate.tools.invocation import from_process
from quorate.tools.migration import peer, steps
from quorate.tools.node_files import is_local
from quorate.tools.pacemaker_commands.crm_verify import findings

STEPS = {
    "files": "read the old cluster, and write the files of this node",
    "hold": "make Pacemaker leave the services alone (once, on one node)",
    "switch": "stop Pacemaker and start quorate (on each node)",
    "manage": "let quorate manage the services (once, when all nodes have switched)",
}


class ImportPlan(msgspec.Struct, frozen=True, kw_only=True):
    """Everything that is derived from the old cluster's files, before anything is written."""

    source: peer.Source  # Pacemaker's CIB.
    found: Imported  # The settings that were converted from corosync.conf.
    first: Cib  # The CIB with which quorate starts.
    key: str | None  # The text of the key file; None if none is written.
    conf: Path  # The path of corosync.conf.
    notes: tuple[Difference, ...]  # What will be different under quorate.


@click.command(
    "import",
    context_settings={"help_option_names": ["-h", "--help"]},
    epilog="\b\nSteps:\n"
    + "\n".join(f"  {name:<7} {text}" for name, text in STEPS.items())
    + "\n\nSee docs/migration.md.",
)
@click.argument("step", type=click.Choice(list(STEPS)), default="files")
@click.option("--undo", is_flag=True, help="Undo the step.")
@click.option("--dry-run", is_flag=True, help="Only show the differences, the files and all steps.")
@click.option("--corosync-conf", metavar="PATH", help="Corosync's file. Default: /etc/corosync/corosync.conf.")
@click.option(
    "--cib",
    metavar="PATH",
    help="Pacemaker's configuration (.bz2 is allowed). Default: that of the running Pacemaker, else the saved one.",
)
@click.option(
    "--node",
    default="",
    metavar="NAME",
    help="The name of this node. Default: found by the name or an address of this machine.",
)
@click.option(
    "--engine",
    type=click.Choice(["heartbeat", "corosync"]),
    default="heartbeat",
    show_default=True,
    help="With corosync, the cluster still uses Corosync for membership and messages.",
)
@click.option(
    "--config",
    metavar="PATH",
    help="The quorate.toml to write. Default: $QUORATE_CONFIG, else the file in /etc/quorate.",
)
@click.option("--key-file", metavar="PATH", help="The path of the key file.")
@click.option("--state-dir", metavar="PATH", help="The directory for data that must survive a reboot.")
@click.option("--run-dir", metavar="PATH", help="The directory for sockets.")
@click.option(
    "--force",
    is_flag=True,
    help="Replace files that have other content (they are kept as *.old). With manage: continue although a node or a service is missing.",
)
def import_(
    step: str,
    undo: bool,
    dry_run: bool,
    corosync_conf: str | None,
    cib: str | None,
    node: str,
    engine: str,
    config: str | None,
    key_file: str | None,
    state_dir: str | None,
    run_dir: str | None,
    force: bool,
) -> int:
    """Migrate a cluster from Corosync and Pacemaker to quorate while its services run.

    Without a step, the command writes the files of this node.
    """
    target = config_path(config)
    try:
        if step == "files" or dry_run:
            if undo and not dry_run:
                lines = steps.undo(steps.own_settings(target), target)
            else:
                given = {"engine": engine, "key_file": key_file, "state_dir": state_dir, "run_dir": run_dir}
                places = {name: value for name, value in given.items() if value and value != "heartbeat"}
                look = look_at(
                    Path(corosync_conf) if corosync_conf else corosync_conf_path(), cib, node, places, target
                )
                lines = list(told(look))
                lines += shown(look, target) if dry_run else write(look, target, force)
        elif step == "hold":
            lines = steps.hold(undo)
        elif step == "switch":
            lines = steps.switch(target, undo)
        else:
            lines = steps.manage(target, undo, force)
    except (CommandFailed, CannotImport) as error:
        code = error.code if isinstance(error, CommandFailed) else Exit.CONFIG
        return fail(code, str(error))
    click.echo("\n".join(lines))
    return Exit.OK


def look_at(conf: Path, cib: str | None, node: str, given: dict[str, str], target: Path) -> ImportPlan:
    """Read the files of Corosync and Pacemaker, and derive quorate's from them.

    `overrides` holds top-level keys of quorate.toml. Raises CommandFailed, CannotImport.
    """
    root = peer.read_conf(conf)
    source = peer.find_cib(from_process("quorate", []), cib)
    names = {
        each.get("id", ""): each.get("uname", "") for each in source.cib.configuration.iterfind("nodes/node[@uname]")
    }
    known = KnownMembers(names=names, resolve=peer.resolve, source=str(conf))
    cluster = next(
        (p.get("value", "") for p in source.cib.configuration.iter("nvpair") if p.get("name") == "cluster-name"), ""
    )
    own = node or _own_name(root, known)
    found = imported(root, known, node=own, cluster=cluster, given=given, target=str(target))
    engine = found.settings.engine
    if engine == "corosync":
        wrong = [each for each in corosync_conf_of(conf, found) if each.severity == "error"]
        if wrong:
            raise CannotImport(say("migration.corosync-unfit", problem=wrong[0].said))
    first = first_cib(source.cib, found.members, cluster=found.settings.cluster, version=__version__, engine=engine)
    key = None if engine == "corosync" else steps.key_text(root, found.settings.cluster)
    now = int(time.time())
    notes = [*found.differences, *differences(source.cib, found.members, now), *_missing_agents(source.cib)]
    return ImportPlan(source=source, found=found, first=first, key=key, conf=conf, notes=tuple(notes))


def corosync_conf_of(conf: Path, found: Imported) -> list[corosync_conf.ConfProblem]:
    return corosync_conf.check(conf.read_text("utf-8", errors="replace"), found.settings, str(conf))


def _own_name(root: corosync_conf.Section, known: KnownMembers) -> str:
    """Return the name of the local node, identified by the host name or else by a local address."""
    from quorate.model.migration.members import members_of

    members, _ = members_of(root, known)
    own = os.uname().nodename
    for name in (own, own.partition(".")[0]):
        if any(each.name == name for each in members):
            return name
    return next((each.name for each in members if any(is_local(address) for address in each.addresses.values())), "")


def _missing_agents(cib: Cib) -> Iterator[Difference]:
    """Yield one note for each agent that is not installed on this machine."""
    missing: dict[str, list[str]] = {}
    for primitive in cib.configuration.iterfind("resources//primitive"):
        standard, provider, kind = (primitive.get(name, "") for name in ("class", "provider", "type"))
        if not ((standard == "ocf" and provider) or (standard == "stonith" and kind.startswith("fence_"))):
            # units and scripts are looked up when needed; a device that is not a fence agent is reported elsewhere
            continue
        if agents.path_of(os.environ, standard, provider, kind) is None:
            name = f"{standard}:{provider}:{kind}" if provider else f"{standard}:{kind}"
            missing.setdefault(name, []).append(primitive.get("id", ""))
    for name, users in missing.items():
        yield Difference(place=name, what=say("migration.agent-missing", resources=tuple(users)))


def told(look: ImportPlan) -> Iterator[str]:
    settings = look.found.settings
    names = " ".join(node.name for node in settings.nodes)
    services = sum(
        1 for each in look.source.cib.configuration.iterfind("resources//primitive") if each.get("class") != "stonith"
    )
    yield f"Cluster {settings.cluster}: nodes {names}; links: {len(settings.links)}; services: {services}. This is {settings.node}."
    yield f"Read: {look.conf}, {look.source.name}."
    if look.notes:
        yield "\nDifferent here:"
        yield from (f"  {note}" for note in look.notes)
    faults = [*_faults(look)]
    if faults:
        yield "\nTo be mended, there or here:"
        yield from (f"  {fault}" for fault in faults)


def _faults(look: ImportPlan) -> Iterator[str]:
    errors, _, _ = findings(look.first.serialize(), time.time())
    yield from errors
    facts = Facts(settings=look.found.settings, cib=look.first, now=int(time.time()), tried=None)
    for finding in examine(facts).findings:
        if finding.severity >= Severity.UNSAFE:
            yield f"{in_words(finding.what)}; {in_words(finding.remedy)} ({finding.code})"


def shown(look: ImportPlan, target: Path) -> Sequence[str]:
    """Return the lines of a dry run: what would be written, and all steps."""
    settings = look.found.settings
    return [
        f"\n{target} would be:",
        *(f"  {line}".rstrip() for line in look.found.text.splitlines()),
        f"\n{settings.key_file} would be {'made of the key that Corosync has' if look.key else 'missing: Corosync has none'}.",
        f"{settings.state_dir}/cib would have the configuration of {look.source.name}, in maintenance mode.",
        *_steps(look),
        "\nNothing was changed.",
    ]


def write(look: ImportPlan, target: Path, forced: bool) -> Sequence[str]:
    """Write the imported files, and return the lines to print. Raises CommandFailed, in which case nothing was written."""
    settings = look.found.settings
    steps.check_place(settings, target)
    against = list(steps.objections(settings, target, look.found.text, look.key))
    if against and not forced:
        raise CommandFailed(Exit.EXISTS, f"{'; '.join(against)}: --force replaces that (and keeps it as *.old)")
    try:
        steps.write_state(settings, look.source.cib, look.first)
        steps.write_settings(settings, target, look.found.text, look.key)
    except OSError as error:
        raise CommandFailed(
            Exit.CANTCREAT, f"{error.filename or target} cannot be written ({error.strerror}); take it back with --undo"
        ) from None
    key = f", {settings.key_file}" if look.key else ""
    return [f"\nWritten: {target}{key}, {settings.state_dir}/cib. Nothing was started or stopped.", *_steps(look)]


def _steps(look: ImportPlan) -> Iterator[str]:
    rows = [("quorate import", "on every node: its files")]
    if look.key is None and look.found.settings.engine == "heartbeat":
        rows.append(("quorate keygen", f"on one node; copy {look.found.settings.key_file} to the others"))
    rows += [(f"quorate import {name}", text) for name, text in STEPS.items() if name != "files"]
    yield "\nThe way, in this order; each step of the import is taken back by the same words with --undo:"
    yield from (f"  {number}. {command:<24}{text}" for number, (command, text) in enumerate(rows, start=1))
