"""cibadmin: query and edit the CIB, with the options and output of Pacemaker's command."""

from __future__ import annotations

import io
import re
from collections.abc import Iterator
from contextlib import closing

from lxml import etree

from quorate.model.cib import CibError, parse_fragment
from quorate.model.cib.acl import UNRESTRICTED_USERS, Access, Permissions, permissions_of
from quorate.model.cib.document import attributes_of
from quorate.model.cib.operations import xpath_elements
from quorate.model.cib.patchset import strip_root_versions
from quorate.model.cib.paths import is_quick_search
from quorate.model.text.escaping import invisible_character_names

from ..backends import Backend, groups_of, open_backend
from ..command_line.options import APPLICATION_OPTIONS, OUTPUT_OPTIONS, OptionTable, ParsedArgs, opt, with_options
from ..commands import cib
from ..failure import CommandFailed, Exit, errno_text
from ..invocation import Invocation
from .output import CommandOutput, run_with_output
from .times import check_duration_options, duration_option_ms

# Rendering for `cibadmin --show-access`: the configuration, annotated with what a user may read and write. An
# annotation appears where the access changes; the content of an element inherits the element's access.


ACCESS_FORMATS = ("auto", "color", "text", "namespace")
_ACCESS_NAMES = {Access.READ: "readable", Access.WRITE: "writable"}
_HEADINGS = {"readable": "READABLE", "writable": "WRITABLE", "denied": "~DENIED~"}
_COLORS = {"readable": "\033[34m", "writable": "\033[32m", "denied": "\033[31m"}
_RESET_COLOR = "\033[0m"
_NAMESPACE_PREFIX = "http://clusterlabs.org/ns/pacemaker/access/"


def _format_access(subtree: etree._Element, permissions: Permissions, access_format: str) -> str:
    """Format `subtree` with annotations that show a user's access to each part. `access_format` is color, text or
    namespace.
    """
    if access_format == "namespace":
        annotated_copy = _copy_with_namespaces(subtree, permissions, "")
        text: str = etree.tostring(annotated_copy, encoding="unicode", pretty_print=True)
        return text
    lines = (
        _lines_with_colors(subtree, permissions, "")
        if access_format == "color"
        else _lines_with_headings(subtree, permissions, "", "")
    )
    return "".join(f"{line}\n" for line in lines)


def _access_name(element: etree._Element, permissions: Permissions) -> str:
    return _ACCESS_NAMES.get(permissions.access(element), "denied")


def _format_tags(element: etree._Element) -> tuple[str, str]:
    """Return the opening and closing line of an element. The closing line is empty for a comment or an element without
    children.
    """
    if not isinstance(element.tag, str):
        return etree.tostring(element, encoding="unicode", with_tail=False), ""
    childless = etree.Element(element.tag, dict(attributes_of(element)))
    text = etree.tostring(childless, encoding="unicode")
    return (text.removesuffix("/>") + ">", f"</{element.tag}>") if len(element) else (text, "")


def _lines_with_headings(
    element: etree._Element, permissions: Permissions, indent: str, parent_access: str
) -> Iterator[str]:
    opening_tag, closing_tag = _format_tags(element)
    access = _access_name(element, permissions) if isinstance(element.tag, str) else parent_access
    if access != parent_access:
        yield f"{indent}vvv---[ {_HEADINGS[access]} ]---vvv"
    yield indent + opening_tag
    for child in element:
        yield from _lines_with_headings(child, permissions, indent + "  ", access)
    if closing_tag:
        yield indent + closing_tag


def _lines_with_colors(element: etree._Element, permissions: Permissions, indent: str) -> Iterator[str]:
    opening_tag, closing_tag = _format_tags(element)
    color = _COLORS[_access_name(element, permissions)]
    yield f"{indent}{color}{opening_tag}" + ("" if closing_tag else _RESET_COLOR)
    for child in element:
        yield from _lines_with_colors(child, permissions, indent + "  ")
    if closing_tag:
        yield f"{indent}{color}{closing_tag}{_RESET_COLOR}"


def _copy_with_namespaces(element: etree._Element, permissions: Permissions, parent_access: str) -> etree._Element:
    if not isinstance(element.tag, str):
        return etree.Comment(element.text or "")
    access = _access_name(element, permissions)
    tag = element.tag if access == parent_access else f"{{{_NAMESPACE_PREFIX}{access}}}{element.tag}"
    namespaces = {f"pcmk-access-{name}": _NAMESPACE_PREFIX + name for name in _HEADINGS}
    annotated = etree.Element(tag, dict(attributes_of(element)), nsmap=namespaces)
    annotated.extend(_copy_with_namespaces(child, permissions, access) for child in element)
    return annotated


_COMMAND_GROUP, _DATA_GROUP, _ADDITIONAL_GROUP = "Commands", "Data", "Additional Options"
TABLE = OptionTable(
    "cibadmin",
    "cibadmin - query and edit the Pacemaker configuration",
    (
        opt("u upgrade", "Upgrade the configuration to the latest syntax", group=_COMMAND_GROUP),
        opt("Q query cib_query", "Query the contents of the CIB", group=_COMMAND_GROUP),
        opt("E erase cib_erase", "Erase the contents of the whole CIB", group=_COMMAND_GROUP),
        opt("B bump cib_bump", "Increase the CIB's epoch value by 1", group=_COMMAND_GROUP),
        opt(
            "C create cib_create",
            "Create an object in the CIB (will fail if object already exists)",
            group=_COMMAND_GROUP,
        ),
        opt(
            "M modify cib_modify",
            "Find object somewhere in CIB's XML tree and update it (fails if object does not exist "
            "unless -c is also specified)",
            group=_COMMAND_GROUP,
        ),
        opt("P patch cib_patch", "Supply an update in the form of an XML diff (see crm_diff)", group=_COMMAND_GROUP),
        opt("R replace cib_replace", "Recursively replace an object in the CIB", group=_COMMAND_GROUP),
        opt(
            "D delete cib_delete",
            "Delete first object matching supplied criteria; the XML element name and all attributes must match",
            group=_COMMAND_GROUP,
        ),
        opt(
            "d delete-all delete_all",
            "When used with --xpath, remove all matching objects in the configuration instead of just the first one",
            group=_COMMAND_GROUP,
        ),
        opt("a empty", "Output an empty CIB", "SCHEMA", optional=True, group=_COMMAND_GROUP),
        opt("5 md5-sum", "Calculate the on-disk CIB digest", group=_COMMAND_GROUP),
        opt("6 md5-sum-versioned", "Calculate an on-the-wire versioned CIB digest", group=_COMMAND_GROUP),
        opt(
            "S show-access",
            "Show what the user given with --user may read and write (with --query), in the form color, text, "
            "namespace or auto (default)",
            "VALUE",
            optional=True,
            group=_COMMAND_GROUP,
        ),
        opt("f force", "Run even if the command is dangerous or there is no quorum", group=_ADDITIONAL_GROUP),
        opt(
            "t timeout",
            "Time (in seconds) to wait before declaring the operation failed",
            "VALUE",
            group=_ADDITIONAL_GROUP,
        ),
        opt("U user", "Run the command with permissions of the named user", "VALUE", group=_ADDITIONAL_GROUP),
        opt("s sync-call", "Wait for call to complete before returning", group=_ADDITIONAL_GROUP),
        opt("l local", "Command takes effect locally (should be used only for queries)", group=_ADDITIONAL_GROUP),
        opt(
            "c allow-create", "Allow target of --modify/-M to be created if it does not exist", group=_ADDITIONAL_GROUP
        ),
        opt(
            "score",
            "Accepted for compatibility: values like name++ and name+=N always add (with --modify)",
            group=_ADDITIONAL_GROUP,
        ),
        opt(
            "n no-children",
            "When querying an object, do not include its children in the result",
            group=_ADDITIONAL_GROUP,
        ),
        opt(
            "N node host",
            "Send command to the specified host (every node gives the same answer)",
            "VALUE",
            group=_ADDITIONAL_GROUP,
        ),
        opt("b no-bcast", "Accepted for compatibility", group=_ADDITIONAL_GROUP, hidden=True),
        opt("X xml-text", "Retrieve XML from the supplied string", "VALUE", group=_DATA_GROUP),
        opt("x xml-file", "Retrieve XML from the named file", "VALUE", group=_DATA_GROUP),
        opt("p xml-pipe", "Retrieve XML from stdin", group=_DATA_GROUP),
        opt(
            "o scope obj_type section",
            "Limit scope of operation to specific section of CIB: configuration, nodes, "
            "resources, constraints, crm_config, rsc_defaults, op_defaults, acls, fencing-topology, tags, alerts, status",
            "VALUE",
            group=_DATA_GROUP,
        ),
        opt("A xpath", "A valid XPath to use instead of --scope/-o", "VALUE", group=_DATA_GROUP),
        opt("e node-path", "When performing XPath queries, return path of any matches found", group=_DATA_GROUP),
        opt("r dangerous-cmd", "Accepted for compatibility", group=_DATA_GROUP, hidden=True),
        *OUTPUT_OPTIONS,
        *APPLICATION_OPTIONS,
    ),
    usage="[command] [options]",
)

_COMMAND_OPTIONS = (
    "upgrade",
    "query",
    "erase",
    "bump",
    "create",
    "modify",
    "patch",
    "replace",
    "delete",
    "delete-all",
    "empty",
    "md5-sum",
    "md5-sum-versioned",
)


@with_options(TABLE)
def main(call: Invocation, parsed: ParsedArgs) -> int:
    if parsed.positionals:
        call.err.write(TABLE.format_help())
        return Exit.USAGE
    command, _ = parsed.last_of(*_COMMAND_OPTIONS) or ("query", "")
    try:
        check_duration_options(parsed, "timeout")
        return run_with_output(call, parsed, lambda output: _run_and_wrap_output(output, parsed, command))
    except CommandFailed as failure:
        if failure.output:
            call.out.write(failure.output)
        call.print_error(failure.message)
        return failure.code


def has_slow_xpath(args: list[str]) -> bool:
    """Return whether these arguments contain an XPath that may be slow to evaluate."""
    try:
        xpath = TABLE.parse(args).get("xpath")
    except CommandFailed:
        return False
    return xpath is not None and not is_quick_search(xpath)


def _run_and_wrap_output(output: CommandOutput, parsed: ParsedArgs, command: str) -> int:
    """Run the command. With `--output-as=xml`, wrap everything it prints in a single <output> element."""
    if not output.is_xml:
        return _run(output.call, parsed, command)
    text = io.StringIO()
    code = _run(output.call.for_command(output.call.name, output.call.args, out=text), parsed, command)
    if text.getvalue():
        output.add_element("output").text = etree.CDATA(text.getvalue())
    return code


def _run(call: Invocation, parsed: ParsedArgs, command: str) -> int:
    if command == "empty":
        call.out.write(cib.empty_cib_xml(parsed.get("empty")))
        return 0
    if "show-access" in parsed and "user" not in parsed:
        raise CommandFailed(Exit.USAGE, "The supplied command requires -U user specified.")
    xml = _read_input(call, parsed)
    if command in ("md5-sum", "md5-sum-versioned"):
        return _print_digest(call, command, xml)
    if "user" in parsed and "show-access" not in parsed:
        call.environ = {**call.environ, "CIB_user": parsed.get_text("user")}
    with closing(open_backend(call, timeout_ms=duration_option_ms(parsed, "timeout"))) as backend:
        if command == "query":
            return _query(call, parsed, backend)
        if xml is None and command not in ("upgrade", "erase", "bump") and parsed.get("xpath") is None:
            raise CommandFailed(
                Exit.SOFTWARE, f"{_error_prefix(backend, command)}: Invalid argument (give XML with -x, -X or -p)"
            )
        return _apply_change(parsed, backend, command, xml)


def _error_prefix(backend: Backend, command: str) -> str:
    return f"Call cib_{command.replace('-all', '')} failed" if backend.live else "Call failed"


def _read_input(call: Invocation, parsed: ParsedArgs) -> bytes | None:
    """Return the input XML after checking that it is well-formed, or None if there is none.

    --xml-file takes precedence over --xml-text, and --xml-text over --xml-pipe. Bad input causes CommandFailed(78),
    which names its source.
    """
    if (name := parsed.get("xml-file")) is not None:
        source = name
        try:
            data = call.read_file(name)
        except OSError as error:
            raise CommandFailed(Exit.CONFIG, f"Couldn't parse input from {name}. ({error.strerror or error})") from None
    elif (text := parsed.get("xml-text")) is not None:
        source, data = "input string", text.encode(errors="surrogateescape")
    elif "xml-pipe" in parsed:
        source, data = "STDIN", call.read_input()
    else:
        return None
    try:
        parse_fragment(data)
    except CibError as error:
        names = invisible_character_names(data.decode(errors="replace"))
        invisible_hint = f"; nobody can see {', '.join(names)} in it" if names else ""
        raise CommandFailed(Exit.CONFIG, f"Couldn't parse input from {source}. ({error}{invisible_hint})") from None
    return data


def _print_digest(call: Invocation, command: str, xml: bytes | None) -> int:
    if xml is None:
        raise CommandFailed(Exit.USAGE, "Please supply XML to process with -X, -x or -p")
    if command == "md5-sum":
        call.err.write("Digest: ")  # the label goes to stderr, so that scripts read only the digest
        call.print(cib.disk_digest(xml))
    else:
        feature_set, digest = cib.versioned_digest(xml)
        call.err.write(f"Versioned ({feature_set}) digest: ")
        call.print(digest)
    return 0


def _query(call: Invocation, parsed: ParsedArgs, backend: Backend) -> int:
    xpath = parsed.get("xpath")
    try:
        if "show-access" in parsed:
            return _show_access(call, parsed, backend)
        if xpath is not None and "node-path" in parsed:
            for path in cib.matching_element_paths(backend, xpath):
                call.print(path)
            return 0
        call.out.write(
            cib.read_cib(backend, section=parsed.get("scope"), xpath=xpath, no_children="no-children" in parsed)
        )
    except CommandFailed as failure:
        if failure.code in (Exit.NOSUCH, Exit.INSUFFICIENT_PRIV):
            raise CommandFailed(failure.code, _format_failure(backend, "query", failure)) from None
        raise
    return 0


def _format_failure(backend: Backend, command: str, failure: CommandFailed) -> str:
    """Format a failure as the C library's error text, which scripts expect, followed by any details."""
    error_text = errno_text(failure.code)
    detail = failure.message
    for prefix in (error_text, "File exists", "No such device or address"):
        detail = detail.removeprefix(prefix).removeprefix(": ").strip()
    message = f"{_error_prefix(backend, command)}: {error_text}"
    return f"{message} ({detail})" if detail else message


def _show_access(call: Invocation, parsed: ParsedArgs, backend: Backend) -> int:
    """Print the configuration, annotated with the access that the user named by --user has."""
    user, access_format = parsed.get_text("user"), parsed.get_text("show-access") or "auto"
    if access_format not in ACCESS_FORMATS:
        raise CommandFailed(Exit.USAGE, f"--show-access={access_format}: choose one of {', '.join(ACCESS_FORMATS)}")
    if access_format == "auto":
        access_format = "color" if call.uses_colour else "text"
    if user in UNRESTRICTED_USERS:
        raise CommandFailed(Exit.CONFIG, f"Access control lists do not restrict the user {user}")
    document = backend.cib()
    xpath = parsed.get("xpath")
    try:
        subtrees = xpath_elements(document, xpath) if xpath is not None else [document.section(parsed.get("scope"))]
    except CibError as error:
        raise CommandFailed(Exit.NOSUCH, str(error)) from None
    except ValueError as error:
        raise CommandFailed(Exit.USAGE, str(error)) from None
    permissions = Permissions(document, permissions_of(document, user, groups_of(user)))
    texts = [_format_access(subtree, permissions, access_format) for subtree in subtrees if subtree is not None]
    if not texts:
        raise CommandFailed(Exit.NOSUCH, errno_text(Exit.NOSUCH))
    call.print(f"<!-- ACLs as evaluated for user {re.sub('-(?=-)', '- ', user)} -->")
    call.out.write("".join(texts))
    return 0


def _apply_change(parsed: ParsedArgs, backend: Backend, command: str, xml: bytes | None) -> int:
    xpath = parsed.get("xpath")
    if command == "delete" and xpath is not None and "delete-all" in parsed:
        command = "delete-all"
    if command == "delete-all" and "force" not in parsed:
        raise CommandFailed(Exit.UNSAFE, cib.UNSAFE_MESSAGE)
    if command == "patch" and xml is not None:
        xml = strip_root_versions(xml)
    try:
        if command == "upgrade" and "force" in parsed:
            cib.upgrade_schema(backend)
            return 0
        cib.change_cib(
            backend,
            command,
            section=parsed.get("scope"),
            xpath=xpath,
            xml=xml,
            allow_create="allow-create" in parsed,
            forced="force" in parsed,
        )
    except CommandFailed as failure:
        if failure.code in (Exit.UNSAFE, Exit.DISCONNECT):
            raise
        output = (
            cib.format_already_exists_failure(command, xml) if failure.code == Exit.EXISTS and xml is not None else ""
        )
        raise CommandFailed(failure.code, _format_failure(backend, command, failure), output=output) from None
    return 0
