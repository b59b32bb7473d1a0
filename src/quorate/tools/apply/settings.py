"""Apply the settings in a cluster document (the TOML file given to `quorate apply`).

The settings are either proposed to a running cluster or written to this machine's quorate.toml. `Settings` is the
content of a whole quorate.toml. `AgreedSettings` is its cluster-wide part: nodes, links, timing, quorum and arbiters
(external tie-breakers).

A document must produce the same quorate.toml on every machine, including one that joins later. Therefore only an
omitted token timeout is adopted from the cluster, as in quorate.toml: a node id or link number that differs is refused.
A change that needs work on each machine, such as renaming a node, is refused too, and the error names the command.
"""

from __future__ import annotations

import difflib
import os
from collections.abc import Callable, Collection, Iterator
from pathlib import Path

import msgspec
import tomlkit

from quorate.base.locations import config_path
from quorate.base.optional_files import is_present
from quorate.model.cib import Cib
from quorate.model.cib.masks import MaskedValue, has_mask
from quorate.model.cib.stored_secrets import describe_kept, unmask_value
from quorate.model.files.toml import values_of
from quorate.model.masking.masks import SecretMasker, mask_commands
from quorate.model.messages import enrolment
from quorate.model.secrets import MASKED
from quorate.model.settings import Settings, decode_file
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.settings.options import SHARED_KEY_NAMES
from quorate.model.settings.raw import RawTable
from quorate.model.settings.short_token import short_token_advice
from quorate.model.words import in_words

from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from ..node.node_files import is_local_address, is_manager_running, read_settings, write_atomically
from ..setup.check import examine_link
from . import resources
from .document import Document


def desired_settings(document: Document, current: AgreedSettings) -> Settings:
    """Return the document's settings, with the cluster's token timeout if it names none. Raises CommandFailed."""
    assert document.settings is not None
    if "token_ms" in document.values:
        return document.settings
    if document.settings.token_min_ms > current.token_ms:
        problem = f"token_min_ms is above the cluster's token_ms of {current.token_ms}"
        raise CommandFailed(Exit.CONFIG, f"{problem}; lower it, or write token_ms in the document")
    return msgspec.structs.replace(document.settings, token_ms=current.token_ms)


def settings_to_propose(
    current: AgreedSettings, desired: Settings, online_nodes: Collection[str]
) -> AgreedSettings | None:
    """Return the settings to propose to the cluster, or None if it already has them.

    Raises CommandFailed if the settings differ in a way that a document cannot change.
    """
    proposed = msgspec.structs.replace(
        AgreedSettings.from_settings(desired), epoch=current.epoch, cluster_id=current.cluster_id
    )
    proposed = _unmask_settings(proposed, current)
    if not desired.watchdog.device:  # each machine may configure its own device
        proposed = msgspec.structs.replace(proposed, watchdog_ms=current.watchdog_ms)
    if sorted(proposed.links, key=lambda link: link.number) == sorted(current.links, key=lambda link: link.number):
        proposed = msgspec.structs.replace(proposed, links=current.links)
    if proposed.is_equivalent(current):
        return None
    if problems := list(_unsupported_changes(current, proposed)):
        raise CommandFailed(Exit.CONFIG, "\n".join(problems))
    if omitted_running_nodes := [name for name in online_nodes if name not in proposed.node_names]:
        remedy = (
            f"add it there, or stop it first so that it can be removed: quorate stop --node {omitted_running_nodes[0]}"
        )
        raise CommandFailed(Exit.UNSAFE, f"{omitted_running_nodes[0]} is running but is not in the document; {remedy}")
    return proposed


def mask_settings(settings: AgreedSettings, mask: Callable[[str], str]) -> AgreedSettings:
    """Return the settings as `--export` shows them."""
    arbiters = tuple(
        msgspec.structs.replace(arbiter, options={name: mask(value) for name, value in arbiter.options.items()})
        for arbiter in settings.arbiters
    )
    return msgspec.structs.replace(settings, arbiters=arbiters)


def describe_kept_secrets(desired: Settings, result: AgreedSettings) -> list[str]:
    """Return a note for each option of an arbiter that has a mask in `desired`, and its secret in `result`."""
    options = {arbiter.name: arbiter.options for arbiter in result.arbiters}
    return [
        in_words(describe_kept(MaskedValue(owner=arbiter.name, name=name), text, options[arbiter.name][name]))
        for arbiter in AgreedSettings.from_settings(desired).arbiters
        for name, text in arbiter.options.items()
        if MASKED in text and text != options[arbiter.name][name]
    ]


def _unmask_settings(desired: AgreedSettings, current: AgreedSettings) -> AgreedSettings:
    """Restore the secrets in the URLs and commands of arbiters that `--export` masked, using the current settings.

    Raises CommandFailed if no secret is known for a masked value.
    """
    stored_options = {arbiter.name: arbiter.options for arbiter in current.arbiters}
    arbiters = []
    for arbiter in desired.arbiters:
        options = dict(arbiter.options)
        for name, value in arbiter.options.items():
            if MASKED in value:
                stored = stored_options.get(arbiter.name, {}).get(name, "")
                if unmasked := unmask_value(value, stored, allows_edits=True):
                    options[name] = unmasked
                elif has_mask(value) or mask_commands(stored) != stored:
                    problem = f"{name} of the arbiter {arbiter.name} has {MASKED} in place of a secret that is not known for this value"
                    raise CommandFailed(Exit.CONFIG, f"{problem}; give the whole URL or command")
        arbiters.append(msgspec.structs.replace(arbiter, options=options))
    return msgspec.structs.replace(desired, arbiters=tuple(arbiters))


def _watchdog_objections(current_ms: int, desired_ms: int) -> Iterator[str]:
    """Yield an objection if the document's watchdog timeout differs from the cluster's.

    A document cannot change it: the device is a per-machine setting, and all nodes must have one at the same time.
    """
    if desired_ms != current_ms:
        current_text = f"{current_ms} ms" if current_ms else "none"
        yield (
            f"the document has a watchdog of {desired_ms} ms, and the cluster {current_text}; edit quorate.toml on "
            "all nodes, and restart them"
        )


def _unsupported_changes(current: AgreedSettings, proposed: AgreedSettings) -> Iterator[str]:
    """Yield an error message for each difference that a document is not allowed to apply."""
    ids = {node.name: node.id for node in current.nodes}
    for node in proposed.nodes:
        old_name = current.name_of(node.id)
        if ids.get(node.name, node.id) != node.id:
            yield f"node {node.name} has the id {ids[node.name]} in the cluster; write id = {ids[node.name]} for it in the document"
        elif old_name not in (None, node.name) and old_name not in proposed.node_names:
            yield (
                f"node {node.name} has the id of {old_name}; give a new node a new id, or rename it first: "
                f"quorate node rename {old_name} {node.name}"
            )
    numbers = {link.name: link.number for link in current.links}
    for link in proposed.links:
        if numbers.get(link.name, link.number) != link.number:
            number = numbers[link.name]
            yield f"link {link.name} has the number {number} in the cluster; write number = {number} for it in the document"
    # The engine is the membership layer: quorate's own ("heartbeat"), or Corosync.
    if proposed.engine != current.engine:
        engine = proposed.engine
        yield f'the cluster has the engine {current.engine}; write engine = "{current.engine}", or first `quorate engine {engine}`'
    yield from _watchdog_objections(current.watchdog_ms, proposed.watchdog_ms)


# `quorate apply --local` writes this machine's quorate.toml from a document. A machine on which quorate has never run
# gets the whole file. A cluster node gets only the per-machine keys, such as directories and `[console]`, because the
# cluster writes the rest. Per-machine keys that the document does not set stay as they are.


_CLUSTER_WIDE_KEYS = (*SHARED_KEY_NAMES, "quorum", "nodes", "links", "arbiters")


class NodeSetup(msgspec.Struct, frozen=True, kw_only=True):
    """The facts that an automation tool needs in order to set up a node."""

    node: str
    nodes: tuple[str, ...]
    file: str
    key_file: str
    has_key: bool
    has_joined: bool  # The node has been a member of a cluster that had quorum.
    is_running: bool


class SettingsFilePlan(msgspec.Struct, frozen=True, kw_only=True):
    """The planned change to this machine's quorate.toml."""

    node_setup: NodeSetup
    new_text: str
    diff_lines: tuple[str, ...]  # Empty if the file does not change.
    warnings: tuple[str, ...]


def plan_settings_file(call: Invocation, document: Document, node: str | None, *, force: bool) -> SettingsFilePlan:
    """Plan the change to this machine's quorate.toml without writing anything. Raises CommandFailed, SettingsError."""
    if document.settings is None:
        raise CommandFailed(
            Exit.CONFIG, f"{document.source} has no settings for this machine; add cluster, [[nodes]] and [[links]]"
        )
    path = config_path(None)
    current_settings = read_settings(path) if os.path.lexists(path) else None
    old_text = "" if current_settings is None else decode_file(path.read_bytes(), str(path))
    if current_settings is not None and current_settings.cluster != document.cluster:
        problem = f"{document.source} is for the cluster {document.cluster}, and {path} for {current_settings.cluster}"
        raise CommandFailed(
            Exit.CONFIG, f"{problem}; correct the name, or take this machine out first: quorate leave --forget"
        )
    if current_settings is not None and _has_run(current_settings):
        text, warnings = _member_file_text(document, current_settings, old_text, node), []
    else:
        text = _with_values(
            old_text,
            {"node": _own_node_name(document.settings, node, current_settings), **document.values},
            replaced_keys=_CLUSTER_WIDE_KEYS,
        )
        warnings = list(_check_machine(call, document, Settings.parse(text, str(path)), force))
    if has_mask(text) and not has_mask(old_text):
        raise CommandFailed(
            Exit.CONFIG,
            f"a value in {document.source} has {MASKED} in place of a secret; give the whole URL or command",
        )
    settings = Settings.parse(text, str(path))
    if (
        current_settings is not None
        and _has_run(current_settings)
        and (settings.state_dir, settings.key_file) != (current_settings.state_dir, current_settings.key_file)
    ):
        raise CommandFailed(
            Exit.CONFIG, f"state_dir or key_file is not as in {path}; stop the node, move the files, and edit it there"
        )
    is_same = current_settings is not None and values_of(old_text) == values_of(text)
    node_setup = NodeSetup(
        node=settings.node,
        nodes=tuple(member.name for member in document.settings.nodes),
        file=str(path),
        key_file=settings.key_file,
        has_key=os.path.lexists(settings.key_file),
        has_joined=_has_joined(settings),
        is_running=is_manager_running(current_settings or settings),
    )
    if node_setup.is_running:
        warnings.append(f"{settings.node} reads the new values at its next start")
    diff_lines = () if is_same else _format_diff(old_text, text)
    return SettingsFilePlan(
        node_setup=node_setup, new_text=text, diff_lines=diff_lines, warnings=tuple(warnings) if diff_lines else ()
    )


def write_settings_file(plan: SettingsFilePlan) -> None:
    """Write this machine's quorate.toml, keeping the previous file as *.old. Raises CommandFailed."""
    path = Path(plan.node_setup.file)
    try:
        mode = path.stat().st_mode & 0o777 if path.exists() else 0o644
        if path.exists():
            write_atomically(path.with_name(f"{path.name}.old"), path.read_bytes(), mode)
        write_atomically(path, plan.new_text, mode)
    except OSError as error:
        raise CommandFailed(Exit.CANTCREAT, f"{path} cannot be written ({error.strerror}); run as root") from None


def unapplied_key_warnings(document: Document, current_settings: Settings) -> Iterator[str]:
    """Yield a warning if this machine's per-machine keys differ from the document."""
    path = Path(current_settings.source)
    old_text = decode_file(path.read_bytes(), str(path))
    old_values, new_values = values_of(old_text), values_of(_with_values(old_text, _per_machine_values(document)))
    if keys := [key for key in new_values if old_values.get(key) != new_values[key]]:
        yield f"{path} differs in {', '.join(keys)}, which are per-machine keys; run `quorate apply --local FILE` on each node"


def _per_machine_values(document: Document) -> RawTable:
    return {key: value for key, value in document.values.items() if key not in _CLUSTER_WIDE_KEYS}


def _member_file_text(document: Document, current_settings: Settings, old_text: str, node: str | None) -> str:
    """Return the new quorate.toml of an existing cluster node: `old_text` with the document's per-machine keys set."""
    assert document.settings is not None
    if node not in (None, current_settings.node):
        raise CommandFailed(
            Exit.CONFIG, f"this machine is the node {current_settings.node}, not {node}; correct the name"
        )
    current, desired = AgreedSettings.from_settings(current_settings), AgreedSettings.from_settings(document.settings)
    if desired.watchdog_ms and (problem := next(_watchdog_objections(current.watchdog_ms, desired.watchdog_ms), None)):
        raise CommandFailed(Exit.CONFIG, problem)
    return _with_values(old_text, _per_machine_values(document))


def _has_joined(settings: Settings) -> bool:
    """Return whether the node has stored settings that the cluster agreed on."""
    return _exists(Path(settings.state_dir, "settings"))


def _has_run(settings: Settings) -> bool:
    return is_manager_running(settings) or _has_joined(settings) or _exists(Path(settings.state_dir, "cib"))


def _exists(path: Path) -> bool:
    try:
        return is_present(path)
    except OSError as error:
        raise CommandFailed(Exit.INSUFFICIENT_PRIV, f"{path} cannot be read ({error.strerror}); run as root") from None


def _own_node_name(desired: Settings, requested_name: str | None, current_settings: Settings | None) -> str:
    """Return the node name of this machine.

    Try, in this order: the requested name, the name in the existing file, the host name, and the machine's addresses.
    """
    names = [node.name for node in desired.nodes]
    if requested_name is not None and requested_name not in names:
        raise CommandFailed(
            Exit.CONFIG, f"there is no node {requested_name} in {desired.source}; the nodes are {', '.join(names)}"
        )
    candidates = (requested_name, current_settings.node if current_settings is not None else None, os.uname().nodename)
    if name := next((candidate for candidate in candidates if candidate in names), None):
        return name
    if len(local_nodes := enrolment.local_nodes(desired, tuple(names), is_local_address)) == 1:
        return local_nodes[0]
    problem = f"this machine's name, {os.uname().nodename}, is not one of the nodes {', '.join(names)}"
    raise CommandFailed(Exit.CONFIG, f"{problem}; name its node with --node")


def _check_machine(call: Invocation, document: Document, settings: Settings, force: bool) -> Iterator[str]:
    """Check, before the first start, that this machine has its addresses and the agents. Yield warnings. Raises
    CommandFailed.
    """
    if settings.engine != "heartbeat":
        remedy = "write them with `quorate init --engine corosync`, and start the nodes first"
        raise CommandFailed(Exit.CONFIG, f"a document does not provide Corosync's file and key; {remedy}")
    problems = [
        (problem, link.name)
        for link in settings.my_links
        for problem in examine_link(settings, link, lambda _address, _port: False)
    ]
    texts = [
        (problem.is_fatal, f"{settings.node}: link {link}: {in_words(problem.full_message)}")
        for problem, link in problems
    ]
    if not force and (fatal := [text for is_fatal, text in texts if is_fatal]):
        raise CommandFailed(Exit.CONFIG, "\n".join(fatal))
    yield from (text for _, text in texts)
    yield from settings.warnings()
    if token_advice := short_token_advice(settings):
        yield str(token_advice)
    if not force:
        empty_cib = Cib.empty(cluster_name=settings.cluster)
        resources.plan_resource_change(
            call, document, empty_cib, {node.name: node.id for node in settings.nodes}, force=False
        )


def _with_values(text: str, values: RawTable, replaced_keys: tuple[str, ...] = ()) -> str:
    """Return the text of a TOML file with `values` set, preserving comments and other keys.

    The `replaced_keys` are not merged: they get exactly the value in `values`, or are deleted.
    """
    old_values = values_of(text)  # This comes first, because it refuses what would keep tomlkit busy.
    toml_document = tomlkit.parse(text)
    for key in replaced_keys:
        if key in old_values and old_values[key] != values.get(key):
            del toml_document[key], old_values[key]
    for key, value in values.items():
        if isinstance(value, dict) and isinstance(old_values.get(key), dict):
            toml_document[key].update({name: item for name, item in value.items() if old_values[key].get(name) != item})
        elif old_values.get(key) != value:
            toml_document[key] = value
    return tomlkit.dumps(toml_document)


def _format_diff(old: str, new: str) -> tuple[str, ...]:
    old_lines, new_lines = (SecretMasker().mask_text(text).splitlines() for text in (old, new))
    lines = [
        f"{line[0]} {line[1:]}".rstrip()
        for line in list(difflib.unified_diff(old_lines, new_lines, lineterm="", n=1))[2:]
        if line[0] != "@"
    ]
    return tuple(lines) or ("+ (a value that is not shown)",)
