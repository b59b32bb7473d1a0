"""crm_shadow: try out changes on a shadow copy of the configuration before committing them.

It behaves like Pacemaker's command, except that --reset does not need --force: the option already says that the copy is
overwritten.
"""

from __future__ import annotations

import os
import shlex
import subprocess
from collections.abc import Iterator
from typing import NoReturn

from lxml import etree

from quorate.model.cib import Cib, CibError, create_patchset, parse_fragment
from quorate.model.text.escaping import escape_one_line, escape_xml

from ..backends import Backend, open_backend, shadow_path
from ..command_line.options import APPLICATION_OPTIONS, OUTPUT_OPTIONS, OptionTable, ParsedArgs, opt
from ..commands import cib as cib_commands
from ..failure import CommandFailed, Exit, errno_text
from ..invocation import Invocation, read_bounded, write_private_file
from .output import CommandOutput, serialize, with_output

_QUERY_GROUP, _COMMAND_GROUP, _ADDITIONAL_GROUP = "Queries", "Commands", "Additional Options"
TABLE = OptionTable(
    "crm_shadow",
    "perform Pacemaker configuration changes in a sandbox\n\nThis command sets up an environment in which "
    "configuration tools (cibadmin,\ncrm_resource, etc.) work offline instead of against a live cluster, allowing\n"
    "changes to be previewed and tested for side effects.",
    (
        opt("w which", "Indicate the active shadow copy", group=_QUERY_GROUP),
        opt("p display", "Display the contents of the active shadow copy", group=_QUERY_GROUP),
        opt("d diff", "Display the changes in the active shadow copy", group=_QUERY_GROUP),
        opt("F file", "Display the location of the active shadow copy file", group=_QUERY_GROUP),
        opt("E edit", "Edit the contents of the active shadow copy with your favorite $EDITOR", group=_QUERY_GROUP),
        opt(
            "c create", "Create the named shadow copy of the active cluster configuration", "NAME", group=_COMMAND_GROUP
        ),
        opt(
            "e create-empty",
            "Create the named shadow copy with an empty cluster configuration",
            "NAME",
            group=_COMMAND_GROUP,
        ),
        opt("C commit", "Upload the contents of the named shadow copy to the cluster", "NAME", group=_COMMAND_GROUP),
        opt("D delete", "Delete the contents of the named shadow copy", "NAME", group=_COMMAND_GROUP),
        opt(
            "r reset", "Recreate named shadow copy from the active cluster configuration", "NAME", group=_COMMAND_GROUP
        ),
        opt("s switch", "(Advanced) Switch to the named shadow copy", "NAME", group=_COMMAND_GROUP),
        opt("f force", "(Advanced) Force the action to be performed", group=_ADDITIONAL_GROUP),
        opt("b batch", "(Advanced) Don't spawn a new shell", group=_ADDITIONAL_GROUP),
        opt("a all", "(Advanced) Upload entire CIB, including status, with --commit", group=_ADDITIONAL_GROUP),
        opt("v validate-with", "(Advanced) Create an older configuration version", "SCHEMA", group=_ADDITIONAL_GROUP),
        *OUTPUT_OPTIONS,
        *APPLICATION_OPTIONS,
    ),
    usage="<query>|<command> [options]",
)
_COMMANDS = (
    "which",
    "display",
    "diff",
    "file",
    "edit",
    "create",
    "create-empty",
    "commit",
    "delete",
    "reset",
    "switch",
)


@with_output(TABLE)
def main(call: Invocation, parsed: ParsedArgs, output: CommandOutput) -> int:
    command = parsed.last_of(*_COMMANDS)
    if command is None:
        raise CommandFailed(Exit.USAGE, "Must specify a query or command option: see --help")
    if parsed.positionals:
        raise CommandFailed(Exit.USAGE, f"Unexpected arguments: {' '.join(parsed.positionals)}")
    operation, shadow_name = command
    if operation in ("which", "display", "diff", "file", "edit"):
        return _run_on_active_shadow(call, operation, output)
    path = shadow_path(call, shadow_name)
    if operation in ("create", "create-empty", "reset"):
        return _create(call, parsed, output, path)
    if operation == "switch":
        _check_exists(path, shadow_name)
        return _enter_shadow(call, parsed, output, shadow_name, "To switch to the named shadow instance")
    if operation == "delete":
        return _delete(call, parsed, output, shadow_name, path)
    return _commit(call, parsed, output, shadow_name, path)


def _run_on_active_shadow(call: Invocation, operation: str, output: CommandOutput) -> int:
    """Run a query, or --edit, on the active shadow copy, which CIB_shadow names."""
    name = call.environ.get("CIB_shadow")
    if not name:
        raise CommandFailed(Exit.NOSUCH, "No active shadow configuration defined")
    path = shadow_path(call, name)
    if operation == "which":
        _print_result(output, name, name)
    elif operation == "file":
        _print_result(output, path, name, file=path)
    elif operation == "display":
        text = _load_shadow(path, name).serialize(pretty=True).decode()
        _print_result(output, text.rstrip("\n"), name, embedded_xml=("content", text))
    elif operation == "diff":
        return _diff(call, output, name, path)
    else:
        _check_exists(path, name)
        if not call.interactive:
            raise CommandFailed(Exit.USAGE, "--edit needs a terminal")
        subprocess.run([call.environ.get("EDITOR") or "vi", path], check=False)
    return 0


def _diff(call: Invocation, output: CommandOutput, name: str, path: str) -> int:
    shadow = _load_shadow(path, name)
    patchset = parse_fragment(create_patchset(Cib.parse(_live_cib_text(call, output).encode()), shadow))
    if patchset.find("change") is None:
        _print_result(output, "", name)
        return 0
    _print_result(output, "\n".join(_patch_lines(patchset)), name, embedded_xml=("xml-patchset", serialize(patchset)))
    return Exit.ERROR  # like diff(1), exit with 1 if there is a difference


def _print_result(
    output: CommandOutput, text: str, name: str, *, embedded_xml: tuple[str, str] | None = None, **attributes: str
) -> None:
    """Print `text` or, for XML output, add a <shadow> element. `embedded_xml` is the tag of an optional child and the
    XML to embed in it as text.
    """
    if not output.is_xml:
        if text:
            output.print_lines(text)
        return
    shadow = output.add_element("shadow", instance=name, **attributes)
    if embedded_xml is not None:
        tag, xml = embedded_xml
        child = etree.SubElement(shadow, tag)
        child.text = etree.CDATA(xml) if "]]>" not in xml else xml


def _print_instruction(output: CommandOutput, text: str) -> None:
    if output.is_xml:
        output.add_element("instruction").text = text
    else:
        output.print_lines(text)


def _check_exists(path: str, name: str) -> None:
    if not os.path.exists(path):
        raise CommandFailed(Exit.NOSUCH, f"Could not access shadow instance '{name}': No such file or directory")


def _load_shadow(path: str, name: str) -> Cib:
    _check_exists(path, name)
    try:
        with open(path, "rb") as file:
            return Cib.parse(read_bounded(file, path))
    except CibError as error:
        raise CommandFailed(Exit.CONFIG, f"{path}: {error}") from None


def _open_live_backend(call: Invocation, output: CommandOutput) -> Backend:
    """Open the backend for the cluster itself (or CIB_file), ignoring any active shadow copy."""
    file = call.environ.get("CIB_file")
    if file and file != "-" and not os.path.exists(call.resolve_path(file)):
        detail = "" if output.is_xml else f" (there is no file {file}, which CIB_file names)"
        raise CommandFailed(Exit.NOSUCH, f"Could not connect to CIB: {errno_text(Exit.NOSUCH)}{detail}")
    call_without_shadow = call.for_command(call.name, call.args)
    call_without_shadow.environ = {k: v for k, v in call.environ.items() if k != "CIB_shadow"}
    return open_backend(call_without_shadow)


def _live_cib_text(call: Invocation, output: CommandOutput) -> str:
    backend = _open_live_backend(call, output)
    try:
        return cib_commands.read_cib(backend)
    finally:
        backend.close()


def _create(call: Invocation, parsed: ParsedArgs, output: CommandOutput, path: str) -> int:
    operation, name = parsed.last_of(*_COMMANDS) or ("", "")
    if "force" not in parsed:
        if operation == "reset":
            _check_exists(path, name)
        elif os.path.exists(path):
            _fail_without_force(Exit.CANTCREAT, f"A shadow instance '{name}' already exists", "shadow file")
    if operation == "create-empty":
        text = cib_commands.empty_cib_xml(parsed.get("validate-with"))
        if not output.is_xml:
            output.print_line(f"Created new {parse_fragment(text.encode()).get('validate-with')} configuration")
    else:
        text = _live_cib_text(call, output)
    os.makedirs(os.path.dirname(path), mode=0o750, exist_ok=True)
    write_private_file(path, text)
    return _enter_shadow(call, parsed, output, name, "A new shadow instance was created. To begin using it")


def _fail_without_force(code: int, reason: str, endangered_object: str) -> NoReturn:
    raise CommandFailed(
        code,
        f"{reason}.\nTo prevent accidental destruction of the {endangered_object}, the --force flag is required in order to proceed.",
    )


def _format_mismatch_note(call: Invocation, name: str) -> str:
    active_name = call.environ.get("CIB_shadow")
    if not active_name or active_name == name:
        return ""
    return f".\nAdditionally, the supplied shadow instance ({name}) is not the same as the active one ({active_name})"


def _prompt(name: str) -> str:
    return f"shadow[{name[:40]}] # "


def _enter_shadow(call: Invocation, parsed: ParsedArgs, output: CommandOutput, name: str, intro: str) -> int:
    """Start a shell in which the shadow copy is active or, in batch mode, print how to activate it."""
    if call.environ.get("CIB_shadow") == name and call.environ.get("PS1") == _prompt(name):
        return 0  # the command already runs in that shell
    if "batch" in parsed or output.is_xml or not call.interactive or not call.out_is_tty:
        _print_instruction(
            output, f"{intro}, enter the following into your shell:\n\texport CIB_shadow={shlex.quote(name)}"
        )
        return 0
    output.print_line(f"Setting up shadow instance '{name}'; press Ctrl+D to leave it")
    shell = call.environ.get("SHELL") or "/bin/sh"
    # keep rc files from changing the prompt
    shell_flags = ["--norc", "--noprofile"] if os.path.basename(shell) == "bash" else []
    environ = {**call.environ, "CIB_shadow": name, "PS1": _prompt(name)}
    return subprocess.run([shell, *shell_flags], env=environ, check=False).returncode


def _delete(call: Invocation, parsed: ParsedArgs, output: CommandOutput, name: str, path: str) -> int:
    if "force" not in parsed:
        reason = f"The delete command removes the specified shadow file{_format_mismatch_note(call, name)}"
        _fail_without_force(Exit.USAGE, reason, "shadow file")
    if os.path.exists(path):
        os.unlink(path)
    if call.environ.get("CIB_shadow") != name:
        return 0
    if call.environ.get("PS1") == _prompt(name):
        _print_instruction(output, "Press Ctrl+D to exit the crm_shadow shell")
    else:
        line = (
            "Remember to unset the CIB_shadow variable by entering the following into your shell:\n\tunset CIB_shadow"
        )
        _print_instruction(output, line)
    return 0


def _commit(call: Invocation, parsed: ParsedArgs, output: CommandOutput, name: str, path: str) -> int:
    if "force" not in parsed:
        reason = f"The commit command overwrites the active cluster configuration{_format_mismatch_note(call, name)}"
        _fail_without_force(Exit.USAGE, reason, "cluster")
    shadow = _load_shadow(path, name)
    backend = _open_live_backend(call, output)
    try:
        if "all" in parsed:
            backend.change("replace", xml=shadow.serialize(), forced=True)
        else:
            backend.change(
                "replace", section="configuration", xml=serialize(shadow.configuration).encode(), forced=True
            )
    finally:
        backend.close()
    return 0


# Formatting of a patchset as Pacemaker's commands print it: `++` created, `--` removed, `+` set, `+~` moved.


def _patch_lines(patch: etree._Element) -> Iterator[str]:
    yield from _version_lines(patch)
    for change in patch.iterchildren("change"):
        path, position = change.get("path", ""), change.get("position")
        match change.get("operation"):
            case "create":
                yield from _create_lines(path, change)
            case "delete":
                yield f"-- {path}" + (f" ({position})" if position is not None else "")
            case "move":
                yield f"+~ {path} moved to offset {position}"
            case "modify":
                yield from _modify_lines(path, change)


def _version_lines(patch: etree._Element) -> Iterator[str]:
    source, target = (_version(patch.find(f"version/{side}")) for side in ("source", "target"))
    if source != target:
        yield f"Diff: --- {source} {patch.get('format', '2')}"
        yield f"Diff: +++ {target} {patch.get('digest', '')}".rstrip()
    elif target != "0.0.0":
        yield f"Local-only Change: {target}"


def _version(element: etree._Element | None) -> str:
    parts = ("admin_epoch", "epoch", "num_updates")
    return ".".join("0" if element is None else element.get(part, "0") for part in parts)


def _create_lines(path: str, change: etree._Element) -> Iterator[str]:
    """Yield the lines of the created XML. Only the first line is prefixed with the path."""
    prefix = f"++ {path}:  "
    for node in change:
        for line in escape_xml(
            etree.tostring(node, encoding="unicode", pretty_print=True, with_tail=False)
        ).splitlines():
            yield prefix + line
            prefix = "++".ljust(len(prefix))


def _modify_lines(path: str, change: etree._Element) -> Iterator[str]:
    attributes = change.findall("change-list/change-attr")
    set_attributes = [
        f"@{attribute.get('name')}={escape_one_line(attribute.get('value', ''))}"
        for attribute in attributes
        if attribute.get("operation") == "set"
    ]
    removed_attributes = [
        f"@{attribute.get('name')}" for attribute in attributes if attribute.get("operation") == "unset"
    ]
    if set_attributes:
        yield f"+  {path}:  {', '.join(set_attributes)}"
    if removed_attributes:
        yield f"-- {path}:  {', '.join(removed_attributes)}"
