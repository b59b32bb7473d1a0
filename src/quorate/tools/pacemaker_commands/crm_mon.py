"""crm_mon: show the status of the cluster, once or with periodic refresh."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

from lxml import etree

from quorate.base import atomic_file
from quorate.model.cib import CibError, parse_fragment
from quorate.model.time import parse_interval_ms

from ..backends import is_offline, open_backend
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from ..monitor import html, json, options, text, xml
from ..monitor.options import TEXT_DEFAULT, XML_DEFAULT, ShownParts, apply_section_option
from ..monitor.status import ClusterStatus, build
from ..options import APPLICATION_OPTIONS, VERSION, OptionTable, ParsedArgs, opt, with_options
from ..terminal import ALARM, BOLD, GREEN, RED, YELLOW, paint, rule
from .output import Redirected, finish_result, new_result, serialize
from .times import check_times

# Colours of the status lines: red marks failures; yellow marks what an operator has disabled and what is in progress.


_STATE = r"\t\(\S+\):\t "  # precedes the state of a single resource, after its agent
_NODE_LIST = r"(?: \([^)]*\))?: \[.*"  # the nodes that follow a state of a clone

_COLOUR_RULES = (
    rule(r"^!! .*", ALARM),
    rule(r"^Failed .*:$", ALARM),
    rule(r"^\S.*:$", BOLD),
    rule(r"^ +\*{3} .*", YELLOW),
    rule(r"partition (WITHOUT quorum)$", ALARM),
    rule(r"Current DC: (NONE)$", ALARM),
    rule(r"^ *\* (?:Guest|Remote)?Node [^:]*: ((?:UNCLEAN|OFFLINE).*?):?$", RED),
    rule(r"^ *\* (?:Guest|Remote)?Node [^:]*: ((?:standby|maintenance|pending).*?):?$", YELLOW),
    rule(r"^ *\* (?:Guest|Remote)?Node [^:]*: (online.*?):?$", GREEN),
    rule(r"^ *\* (?:Guest|Remote)?(OFFLINE: \[.*)", RED),
    rule(r"^ *\* ((?:Guest|Remote)?Online: \[.*)", GREEN),
    rule(rf"{_STATE}(.*\b(?:FAILED|ORPHANED|UNCLEAN|blocked)\b.*)", RED),
    rule(rf"{_STATE}(Stopped(?!.*\bdisabled\b).*)", RED),
    rule(rf"{_STATE}(Stopped.*|\w+ing\b.*|.*\b(?:unmanaged|maintenance)\b.*)", YELLOW),
    rule(rf"{_STATE}(.*)", GREEN),
    rule(r"^ *\* (Stopped \([^)]*disabled[^)]*\): \[.*)", YELLOW),
    rule(rf"^ *\* (Stopped{_NODE_LIST})", RED),
    rule(rf"^ *\* ((?:Started|Promoted|Unpromoted){_NODE_LIST})", GREEN),
)


_OUTPUT, _DISPLAY, _MORE, _OLD = "Output Options", "Display Options", "Additional Options", "Deprecated Options"
TABLE = OptionTable(
    "crm_mon",
    "Provides a summary of cluster's current state.\n\nOutputs varying levels of detail in a number "
    "of different formats.",
    (
        opt(
            "output-as",
            "Specify output format as one of: console (default), html, text, xml, json",
            "FORMAT",
            group=_OUTPUT,
        ),
        opt("output-to", 'Specify file name for output (or "-" for stdout)', "DEST", group=_OUTPUT),
        opt("html-cgi", "Add CGI headers (requires --output-as=html)", group=_OUTPUT),
        opt("html-stylesheet", "Link to an external stylesheet (requires --output-as=html)", "URI", group=_OUTPUT),
        opt("html-title", "Specify a page title (requires --output-as=html)", "TITLE", group=_OUTPUT),
        opt("text-fancy", "Use more highly formatted output", group=_OUTPUT, hidden=True),
        opt("I include", "A list of sections to include in the output", "SECTION(s)", group=_DISPLAY),
        opt("U exclude", "A list of sections to exclude from the output", "SECTION(s)", group=_DISPLAY),
        opt(
            "node",
            "Show only what's related to the given node, or to all nodes tagged with the given tag",
            "NODE",
            group=_DISPLAY,
        ),
        opt(
            "resource",
            "Show only what's related to the given resource, or to all resources tagged with the given tag",
            "RSC",
            group=_DISPLAY,
        ),
        opt("n group-by-node", "Group resources by node", group=_DISPLAY),
        opt("r inactive", "Display inactive resources", group=_DISPLAY),
        opt("f failcounts", "Display resource fail counts", group=_DISPLAY),
        opt("o operations", "Display resource operation history", group=_DISPLAY),
        opt("t timing-details", "Display resource operation history with timing details", group=_DISPLAY),
        opt("c tickets", "Display cluster tickets", group=_DISPLAY),
        opt(
            "m fence-history",
            "Show fence history: 0=off, 1=failures and pending (default without option), 2=add successes "
            "(default without value for option), 3=show full history without reduction to most recent of each flavor",
            "LEVEL",
            optional=True,
            group=_DISPLAY,
        ),
        opt(
            "L neg-locations",
            "Display negative location constraints [optionally filtered by id prefix]",
            "PREFIX",
            optional=True,
            group=_DISPLAY,
        ),
        opt("A show-node-attributes", "Display node attributes", group=_DISPLAY),
        opt("D hide-headers", "Hide all headers", group=_DISPLAY),
        opt("R show-detail", "Show more details (node IDs, individual clone instances)", group=_DISPLAY),
        opt("show-description", "Show resource descriptions", group=_DISPLAY, hidden=True),
        opt("b brief", "Brief output", group=_DISPLAY),
        opt("j pending", "Display pending state (always on)", group=_DISPLAY, hidden=True),
        opt(
            "s simple-status",
            "Display the cluster status once as a simple one line output (suitable for nagios)",
            group=_DISPLAY,
        ),
        opt("i interval", "Update frequency (default is 5 seconds)", "TIMESPEC", group=_MORE),
        opt("1 one-shot", "Display the cluster status once and exit", group=_MORE),
        opt("d daemonize", "Run in the background as a daemon. Requires --output-to.", group=_MORE),
        opt("p pid-file", "(Advanced) Daemon pid file location", "FILE", group=_MORE),
        opt("E external-agent", "A program to run when resource operations take place", "FILE", group=_MORE),
        opt("e external-recipient", "A recipient for your program", "RCPT", group=_MORE),
        opt("W watch-fencing", "Listen for fencing events", group=_MORE),
        opt("h as-html", "Write cluster status to the named HTML file", "FILE", group=_OLD),
        opt("X as-xml", "Write cluster status as XML to stdout. This will enable one-shot mode.", group=_OLD),
        opt("N disable-ncurses", "Disable the use of ncurses", group=_OLD),
        opt("w web-cgi", "Web mode with output suitable for CGI", group=_OLD),
        opt("Q quiet", "Be less descriptive in output.", group="Application Options"),
        *APPLICATION_OPTIONS,
    ),
    notes="While crm_mon refreshes the screen, you can press the letter of a display option to switch that part on or off.\n"
    "? shows the keys, q quits crm_mon. With NO_COLOR=1 there are no colours.\n\n"
    "Sections for --include and --exclude: all, attributes, bans, counts, dc, default, failcounts, failures, fencing, "
    "fencing-failed,\nfencing-pending, fencing-succeeded, maint-mode, nodes, none, operations, options, resources, "
    "stack, summary, tickets, times.\nThe options are applied to the default set of the output format, in the "
    "order given.",
)

_ONE_SHOT_OPTIONS = ("one-shot", "web-cgi", "html-cgi")
_CLEAR = "\033[2J\033[H"
_KEY_TEXTS = {option.names[0]: option.text for option in TABLE.options}
REFRESH_MS = 5_000


def main(call: Invocation) -> int:
    if call.name.endswith(".cgi"):
        call.args = [*call.args, "--output-as=html", "--html-cgi"]
    return _run(call)


@with_options(TABLE)
def _run(call: Invocation, parsed: ParsedArgs) -> int:
    if parsed.words:
        raise CommandFailed(Exit.USAGE, f"'{parsed.words[0]}' is not an option; see --help")
    check_times(parsed, "interval")
    output_format = _output_format(parsed)
    try:
        parts = _selected_parts(parsed, output_format)
    except CommandFailed as failure:
        if output_format != "xml":
            raise
        return _report_unreachable(call, output_format, failure)
    can_refresh = call.interactive and not is_offline(call)
    once = (
        not can_refresh
        or output_format in ("xml", "old-xml", "json", "simple")
        or any(option in parsed for option in _ONE_SHOT_OPTIONS)
    )
    if "external-agent" in parsed:
        raise CommandFailed(Exit.UNIMPLEMENT_FEATURE, "--external-agent is not available: configure an <alert> instead")
    if once:
        return _show_once(call, parsed, output_format, parts)
    if "daemonize" in parsed:
        _daemonize(call, parsed)
    return _refresh_forever(call, parsed, output_format, parts)


def _output_format(parsed: ParsedArgs) -> str:
    """Return the output format: console, text, xml (root <pacemaker-result>), old-xml (root <crm_mon>), json, html or
    simple.
    """
    if "simple-status" in parsed:
        return "simple"
    if "as-xml" in parsed:
        return "old-xml"
    if "as-html" in parsed or "web-cgi" in parsed:
        return "html"
    requested = parsed.text("output-as", "console")
    if requested not in ("console", "text", "xml", "json", "html", "none"):
        raise CommandFailed(
            Exit.CANTCREAT, f"Error creating output format {requested}: choose console, html, json, text or xml"
        )
    return requested


def _selected_parts(parsed: ParsedArgs, output_format: str) -> ShownParts:
    """Return the sections and details of the status that the command line selects."""
    is_structured = output_format in ("xml", "old-xml", "json")
    default = XML_DEFAULT if is_structured else TEXT_DEFAULT
    parts = ShownParts(
        sections=set(default), inactive=is_structured, timing=is_structured, fence_level=3 if is_structured else 1
    )
    section_by_option = {
        "failcounts": "failcounts",
        "operations": "operations",
        "tickets": "tickets",
        "show-node-attributes": "attributes",
    }
    for key, value in parsed.items:
        if key in ("include", "exclude"):
            if value == "list":
                raise CommandFailed(Exit.USAGE, "sections: " + ", ".join(sorted(XML_DEFAULT)))
            apply_section_option(parts.sections, value, include=key == "include", default=default)
        elif key in section_by_option:
            parts.sections.add(section_by_option[key])
        elif key == "timing-details":
            parts.timing = True
            parts.sections.add("operations")
        elif key == "neg-locations":
            parts.sections.add("bans")
            parts.ban_prefix = value
        elif key == "hide-headers":
            apply_section_option(parts.sections, "summary", include=False, default=default)
        elif key == "quiet":
            apply_section_option(parts.sections, "times", include=False, default=default)
        elif key == "fence-history":
            parts.fence_level = _fence_level(value)
            parts.sections |= {"fencing-failed", "fencing-pending", "fencing-succeeded"}
    parts.by_node = "group-by-node" in parsed
    parts.inactive = parts.inactive or "inactive" in parsed
    parts.detail = "show-detail" in parsed
    parts.brief = "brief" in parsed
    parts.description = "show-description" in parsed
    parts.only_node = parsed.get("node")
    parts.only_resource = parsed.get("resource")
    return parts


def _fence_level(value: str) -> int:
    if value == "":
        return 2
    if not value.isdecimal() or int(value) > 3:
        raise CommandFailed(Exit.USAGE, "Fence history must be 0-3")
    return int(value)


def _fetch_status(call: Invocation, parts: ShownParts) -> ClusterStatus:
    """Return a consistent snapshot of the status of the cluster or the offline CIB."""
    with closing(open_backend(call)) as backend:
        if not backend.live:
            return build(backend.cib().root, call.now(), shown=parts)
        reply = backend.status()
        try:
            root = parse_fragment(reply.cib or b"")
        except CibError as error:
            raise CommandFailed(Exit.PROTOCOL, f"The manager has no usable configuration: {error}") from None
        return build(root, call.now(), reply=reply, shown=parts)


def _render(call: Invocation, parsed: ParsedArgs, output_format: str, status: ClusterStatus) -> str:
    if output_format == "xml":
        root = new_result(call)
        xml.fill(root, status)
        return finish_result(root, 0)
    if output_format == "old-xml":
        root = etree.Element("crm_mon", version=VERSION)
        xml.fill(root, status)
        return serialize(root)
    if output_format == "json":
        return json.render(status)
    if output_format == "html":
        refresh = 0 if "one-shot" in parsed else _interval_ms(parsed) // 1000
        return html.render(
            status,
            title=parsed.text("html-title", "Cluster Status"),
            stylesheet=parsed.get("html-stylesheet"),
            cgi="html-cgi" in parsed or "web-cgi" in parsed,
            refresh_s=refresh,
        )
    if output_format == "simple":
        return text.format_simple_status(status)
    return text.render(status)


def _show_once(call: Invocation, parsed: ParsedArgs, output_format: str, parts: ShownParts) -> int:
    try:
        status = _fetch_status(call, parts)
    except CommandFailed as failure:
        return _report_unreachable(call, output_format, failure)
    output = _render(call, parsed, output_format, status)
    destination = parsed.get("output-to") or parsed.get("as-html")
    if destination and destination != "-":
        sink = Redirected(call.path(destination))
        sink.write(output)
        sink.close()
    else:
        call.out.write(_colorize(call, output, output_format))
    if output_format == "simple" and output.startswith("CLUSTER WARN"):
        call.error("Error outputting status info from the fencer or CIB")
    return 0


def _report_unreachable(call: Invocation, output_format: str, failure: CommandFailed) -> int:
    """Report that the cluster cannot be reached.

    The xml format still gets a result document, and the simple format the status line that monitoring systems expect.
    """
    if output_format == "xml":
        root = new_result(call)
        call.out.write(finish_result(root, failure.code, (f"{call.name}: {failure.message}",)))
    elif output_format == "simple":
        call.print(f"CLUSTER CRIT: {failure.message}")
    else:
        call.error(f"{call.name}: {failure.message}")
    return failure.code


def _interval_ms(parsed: ParsedArgs) -> int:
    requested = parsed.get("interval")
    milliseconds = parse_interval_ms(requested, None) if requested is not None else REFRESH_MS
    if milliseconds is None or milliseconds < 100:
        raise CommandFailed(Exit.USAGE, f"Invalid value for -i: {requested}; give a time such as 5 or 2s")
    return milliseconds


def _replace_file(path: str, text: str) -> None:
    """Replace a file atomically, so that a reader never sees a partial page."""
    atomic_file.write(Path(path), text.encode(errors="surrogateescape"), 0o666, durable=False, is_masked=True)


def _daemonize(call: Invocation, parsed: ParsedArgs) -> None:
    """Fork into the background. The parent exits; the child returns in a new session, with its standard streams on
    /dev/null.
    """
    if not (parsed.get("output-to") or parsed.get("as-html")):
        raise CommandFailed(Exit.USAGE, "--daemonize requires at least one of --output-to and --external-agent")
    if os.fork():
        os._exit(0)
    os.setsid()
    null_fd = os.open(os.devnull, os.O_RDWR)
    for descriptor in (0, 1, 2):
        os.dup2(null_fd, descriptor)
    if (pid_file := parsed.get("pid-file")) is not None:
        with open(call.path(pid_file), "w", encoding="ascii") as file:
            file.write(f"{os.getpid()}\n")


def _colorize(call: Invocation, output: str, output_format: str) -> str:
    return paint(output, _COLOUR_RULES) if call.wants_colours and output_format in ("console", "text") else output


def _refresh_forever(call: Invocation, parsed: ParsedArgs, output_format: str, parts: ShownParts) -> int:
    """Refresh the status until the command is interrupted or the user presses q."""
    seconds = _interval_ms(parsed) / 1000
    to_file = parsed.get("output-to") or parsed.get("as-html")

    def page() -> str:
        try:
            return _render(call, parsed, output_format, _fetch_status(call, parts))
        except CommandFailed as failure:
            if failure.code != Exit.DISCONNECT:
                raise
            return f"{call.name}: {failure.message}\nRetrying every {seconds:g} s\n"

    if call.out_is_tty and call.stdin_is_tty and to_file in (None, "-") and call.environ.get("TERM", "dumb") != "dumb":
        return _run_interactive(lambda: _colorize(call, page(), output_format), parts, seconds)
    while True:
        if to_file and to_file != "-":
            _replace_file(call.path(to_file), page())
        else:
            sys.stdout.write(_CLEAR if call.wants_colours else "")
            call.out.write(_colorize(call, page(), output_format))
            sys.stdout.flush()
        time.sleep(seconds)


def _run_interactive(page: Callable[[], str], parts: ShownParts, seconds: float) -> int:
    from ..monitor.screen import TERMINAL_CLOSED, Screen  # imported late: no other command needs the terminal modules

    is_help_shown = False
    with Screen() as screen:
        while True:
            screen.show(options.help_page(parts, _KEY_TEXTS) if is_help_shown else page())
            pressed = screen.read_key(None if is_help_shown else seconds)
            if pressed in (options.END, TERMINAL_CLOSED):
                return 0
            if pressed is not None:
                has_switched = options.on_key(parts, pressed)
                is_help_shown = pressed == options.HELP or (is_help_shown and has_switched)
