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
from quorate.model.dates.time import parse_interval_ms
from quorate.model.values import parse_digits

from ..backends import is_offline, open_backend
from ..command_line.options import APPLICATION_OPTIONS, PACEMAKER_VERSION, OptionTable, ParsedArgs, opt, with_options
from ..command_line.terminal import BOLD, BOLD_RED, GREEN, RED, YELLOW, colourize, make_colour_rule
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from ..monitor import html, json, options, text, xml
from ..monitor.options import DEFAULT_TEXT_SECTIONS, DEFAULT_XML_SECTIONS, DisplayOptions, apply_section_option
from ..monitor.status import ClusterStatus, build_status
from .output import FileSink, finish_result_document, new_result_document, serialize
from .times import check_duration_options

# Colours of the status lines: red marks failures; yellow marks what an operator has disabled and what is in progress.


_STATE_PREFIX = r"\t\(\S+\):\t "  # precedes the state of a single resource, after its agent
_NODE_LIST = r"(?: \([^)]*\))?: \[.*"  # the nodes that follow a state of a clone

_COLOUR_RULES = (
    make_colour_rule(r"^!! .*", BOLD_RED),
    make_colour_rule(r"^Failed .*:$", BOLD_RED),
    make_colour_rule(r"^\S.*:$", BOLD),
    make_colour_rule(r"^ +\*{3} .*", YELLOW),
    make_colour_rule(r"partition (WITHOUT quorum)$", BOLD_RED),
    make_colour_rule(r"Current DC: (NONE)$", BOLD_RED),
    make_colour_rule(r"^ *\* (?:Guest|Remote)?Node [^:]*: ((?:UNCLEAN|OFFLINE).*?):?$", RED),
    make_colour_rule(r"^ *\* (?:Guest|Remote)?Node [^:]*: ((?:standby|maintenance|pending).*?):?$", YELLOW),
    make_colour_rule(r"^ *\* (?:Guest|Remote)?Node [^:]*: (online.*?):?$", GREEN),
    make_colour_rule(r"^ *\* (?:Guest|Remote)?(OFFLINE: \[.*)", RED),
    make_colour_rule(r"^ *\* ((?:Guest|Remote)?Online: \[.*)", GREEN),
    make_colour_rule(rf"{_STATE_PREFIX}(.*\b(?:FAILED|ORPHANED|UNCLEAN|blocked)\b.*)", RED),
    make_colour_rule(rf"{_STATE_PREFIX}(Stopped(?!.*\bdisabled\b).*)", RED),
    make_colour_rule(rf"{_STATE_PREFIX}(Stopped.*|\w+ing\b.*|.*\b(?:unmanaged|maintenance)\b.*)", YELLOW),
    make_colour_rule(rf"{_STATE_PREFIX}(.*)", GREEN),
    make_colour_rule(r"^ *\* (Stopped \([^)]*disabled[^)]*\): \[.*)", YELLOW),
    make_colour_rule(rf"^ *\* (Stopped{_NODE_LIST})", RED),
    make_colour_rule(rf"^ *\* ((?:Started|Promoted|Unpromoted){_NODE_LIST})", GREEN),
)


_OUTPUT_GROUP, _DISPLAY_GROUP, _ADDITIONAL_GROUP, _DEPRECATED_GROUP = (
    "Output Options",
    "Display Options",
    "Additional Options",
    "Deprecated Options",
)
TABLE = OptionTable(
    "crm_mon",
    "Provides a summary of cluster's current state.\n\nOutputs varying levels of detail in a number "
    "of different formats.",
    (
        opt(
            "output-as",
            "Specify output format as one of: console (default), html, text, xml, json",
            "FORMAT",
            group=_OUTPUT_GROUP,
        ),
        opt("output-to", 'Specify file name for output (or "-" for stdout)', "DEST", group=_OUTPUT_GROUP),
        opt("html-cgi", "Add CGI headers (requires --output-as=html)", group=_OUTPUT_GROUP),
        opt(
            "html-stylesheet", "Link to an external stylesheet (requires --output-as=html)", "URI", group=_OUTPUT_GROUP
        ),
        opt("html-title", "Specify a page title (requires --output-as=html)", "TITLE", group=_OUTPUT_GROUP),
        opt("text-fancy", "Use more highly formatted output", group=_OUTPUT_GROUP, hidden=True),
        opt("I include", "A list of sections to include in the output", "SECTION(s)", group=_DISPLAY_GROUP),
        opt("U exclude", "A list of sections to exclude from the output", "SECTION(s)", group=_DISPLAY_GROUP),
        opt(
            "node",
            "Show only what's related to the given node, or to all nodes tagged with the given tag",
            "NODE",
            group=_DISPLAY_GROUP,
        ),
        opt(
            "resource",
            "Show only what's related to the given resource, or to all resources tagged with the given tag",
            "RSC",
            group=_DISPLAY_GROUP,
        ),
        opt("n group-by-node", "Group resources by node", group=_DISPLAY_GROUP),
        opt("r inactive", "Display inactive resources", group=_DISPLAY_GROUP),
        opt("f failcounts", "Display resource fail counts", group=_DISPLAY_GROUP),
        opt("o operations", "Display resource operation history", group=_DISPLAY_GROUP),
        opt("t timing-details", "Display resource operation history with timing details", group=_DISPLAY_GROUP),
        opt("c tickets", "Display cluster tickets", group=_DISPLAY_GROUP),
        opt(
            "m fence-history",
            "Show fence history: 0=off, 1=failures and pending (default without option), 2=add successes "
            "(default without value for option), 3=show full history without reduction to most recent of each flavor",
            "LEVEL",
            optional=True,
            group=_DISPLAY_GROUP,
        ),
        opt(
            "L neg-locations",
            "Display negative location constraints [optionally filtered by id prefix]",
            "PREFIX",
            optional=True,
            group=_DISPLAY_GROUP,
        ),
        opt("A show-node-attributes", "Display node attributes", group=_DISPLAY_GROUP),
        opt("D hide-headers", "Hide all headers", group=_DISPLAY_GROUP),
        opt("R show-detail", "Show more details (node IDs, individual clone instances)", group=_DISPLAY_GROUP),
        opt("show-description", "Show resource descriptions", group=_DISPLAY_GROUP, hidden=True),
        opt("b brief", "Brief output", group=_DISPLAY_GROUP),
        opt("j pending", "Display pending state (always on)", group=_DISPLAY_GROUP, hidden=True),
        opt(
            "s simple-status",
            "Display the cluster status once as a simple one line output (suitable for nagios)",
            group=_DISPLAY_GROUP,
        ),
        opt("i interval", "Update frequency (default is 5 seconds)", "TIMESPEC", group=_ADDITIONAL_GROUP),
        opt("1 one-shot", "Display the cluster status once and exit", group=_ADDITIONAL_GROUP),
        opt("d daemonize", "Run in the background as a daemon. Requires --output-to.", group=_ADDITIONAL_GROUP),
        opt("p pid-file", "(Advanced) Daemon pid file location", "FILE", group=_ADDITIONAL_GROUP),
        opt(
            "E external-agent", "A program to run when resource operations take place", "FILE", group=_ADDITIONAL_GROUP
        ),
        opt("e external-recipient", "A recipient for your program", "RCPT", group=_ADDITIONAL_GROUP),
        opt("W watch-fencing", "Listen for fencing events", group=_ADDITIONAL_GROUP),
        opt("h as-html", "Write cluster status to the named HTML file", "FILE", group=_DEPRECATED_GROUP),
        opt(
            "X as-xml",
            "Write cluster status as XML to stdout. This will enable one-shot mode.",
            group=_DEPRECATED_GROUP,
        ),
        opt("N disable-ncurses", "Disable the use of ncurses", group=_DEPRECATED_GROUP),
        opt("w web-cgi", "Web mode with output suitable for CGI", group=_DEPRECATED_GROUP),
        opt("Q quiet", "Be less descriptive in output.", group="Application Options"),
        *APPLICATION_OPTIONS,
    ),
    notes="While crm_mon refreshes the screen, you can press the letter of a display option to switch that part on or off.\n"
    "? shows the keys, q quits crm_mon. With NO_COLOR=1 there are no colours.\n\n"
    "Sections for --include and --exclude: all, attributes, bans[:PREFIX], counts, dc, default, failcounts, failures, fencing, "
    "fencing-failed,\nfencing-pending, fencing-succeeded, maint-mode, nodes, none, operations, options, resources, "
    "stack, summary, tickets, times.\nThe options are applied to the default set of the output format, in the "
    "order given.",
)

_ONE_SHOT_OPTIONS = ("one-shot", "web-cgi", "html-cgi")
_CLEAR_SCREEN = "\033[2J\033[H"
_HELP_BY_KEY = {option.names[0]: option.help_text for option in TABLE.options}
DEFAULT_REFRESH_MS = 5_000


def main(call: Invocation) -> int:
    if call.name.endswith(".cgi"):
        call.args = [*call.args, "--output-as=html", "--html-cgi"]
    return _run(call)


@with_options(TABLE)
def _run(call: Invocation, parsed: ParsedArgs) -> int:
    if parsed.positionals:
        raise CommandFailed(Exit.USAGE, f"'{parsed.positionals[0]}' is not an option; see --help")
    check_duration_options(parsed, "interval")
    output_format = _output_format(parsed)
    try:
        display_options = _display_options(parsed, output_format)
    except CommandFailed as failure:
        if output_format != "xml":
            raise
        return _report_failure(call, output_format, failure)
    can_refresh = call.interactive and not is_offline(call)
    is_one_shot = (
        not can_refresh
        or output_format in ("xml", "old-xml", "json", "simple")
        or any(option in parsed for option in _ONE_SHOT_OPTIONS)
    )
    if "external-agent" in parsed:
        raise CommandFailed(Exit.UNIMPLEMENT_FEATURE, "--external-agent is not available: configure an <alert> instead")
    if is_one_shot:
        return _show_once(call, parsed, output_format, display_options)
    if "daemonize" in parsed:
        _daemonize(call, parsed)
    return _refresh_forever(call, parsed, output_format, display_options)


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
    format_name = parsed.get_text("output-as", "console")
    if format_name not in ("console", "text", "xml", "json", "html", "none"):
        raise CommandFailed(
            Exit.CANTCREAT, f"Error creating output format {format_name}: choose console, html, json, text or xml"
        )
    return format_name


def _display_options(parsed: ParsedArgs, output_format: str) -> DisplayOptions:
    """Return the sections and details of the status that the command line selects."""
    is_structured = output_format in ("xml", "old-xml", "json")
    default_sections = DEFAULT_XML_SECTIONS if is_structured else DEFAULT_TEXT_SECTIONS
    display_options = DisplayOptions(
        sections=set(default_sections),
        inactive=is_structured,
        show_timing=is_structured,
        fence_level=3 if is_structured else 1,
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
                raise CommandFailed(Exit.USAGE, "sections: " + ", ".join(sorted(DEFAULT_XML_SECTIONS)))
            ban_prefix = apply_section_option(
                display_options.sections, value, include=key == "include", default=default_sections
            )
            if ban_prefix is not None:
                display_options.ban_prefix = ban_prefix
        elif key in section_by_option:
            display_options.sections.add(section_by_option[key])
        elif key == "timing-details":
            display_options.show_timing = True
            display_options.sections.add("operations")
        elif key == "neg-locations":
            display_options.sections.add("bans")
            display_options.ban_prefix = value
        elif key == "hide-headers":
            apply_section_option(display_options.sections, "summary", include=False, default=default_sections)
        elif key == "quiet":
            apply_section_option(display_options.sections, "times", include=False, default=default_sections)
        elif key == "fence-history":
            display_options.fence_level = _fence_level(value)
            display_options.sections |= {"fencing-failed", "fencing-pending", "fencing-succeeded"}
    display_options.by_node = "group-by-node" in parsed
    display_options.inactive = display_options.inactive or "inactive" in parsed
    display_options.detail = "show-detail" in parsed
    display_options.brief = "brief" in parsed
    display_options.show_descriptions = "show-description" in parsed
    display_options.only_node = parsed.get("node")
    display_options.only_resource = parsed.get("resource")
    return display_options


def _fence_level(value: str) -> int:
    if value == "":
        return 2
    if not value.isdecimal() or parse_digits(value) > 3:
        raise CommandFailed(Exit.USAGE, "Fence history must be 0-3")
    return parse_digits(value)


def _fetch_status(call: Invocation, display_options: DisplayOptions) -> ClusterStatus:
    """Return a consistent snapshot of the status of the cluster or the offline CIB."""
    with closing(open_backend(call)) as backend:
        if not backend.live:
            return build_status(backend.cib().root, call.now(), options=display_options)
        reply = backend.status()  # the status from the manager, the node's cluster daemon
        try:
            root = parse_fragment(reply.cib or b"")
        except CibError as error:
            raise CommandFailed(Exit.PROTOCOL, f"The manager has no usable configuration: {error}") from None
        return build_status(root, call.now(), reply=reply, options=display_options)


def _render(call: Invocation, parsed: ParsedArgs, output_format: str, status: ClusterStatus) -> str:
    if output_format == "xml":
        root = new_result_document(call)
        xml.add_status_sections(root, status)
        return finish_result_document(root, 0)
    if output_format == "old-xml":
        root = etree.Element("crm_mon", version=PACEMAKER_VERSION)
        xml.add_status_sections(root, status)
        return serialize(root)
    if output_format == "json":
        return json.render(status)
    if output_format == "html":
        refresh = 0 if "one-shot" in parsed else _interval_ms(parsed) // 1000
        return html.render(
            status,
            title=parsed.get_text("html-title", "Cluster Status"),
            stylesheet=parsed.get("html-stylesheet"),
            cgi="html-cgi" in parsed or "web-cgi" in parsed,
            refresh_s=refresh,
        )
    if output_format == "simple":
        return text.format_simple_status(status)
    return text.render(status)


def _show_once(call: Invocation, parsed: ParsedArgs, output_format: str, display_options: DisplayOptions) -> int:
    try:
        status = _fetch_status(call, display_options)
    except CommandFailed as failure:
        return _report_failure(call, output_format, failure)
    output = _render(call, parsed, output_format, status)
    destination = parsed.get("output-to") or parsed.get("as-html")
    if destination and destination != "-":
        sink = FileSink(call.resolve_path(destination))
        sink.write(output)
        sink.close()
    else:
        call.out.write(_colorize(call, output, output_format))
    if output_format == "simple" and output.startswith("CLUSTER WARN"):
        if status.is_service_down:
            return 1  # This is the warning of a monitoring plugin. Pacemaker's own warnings keep their exit code.
        call.print_error("Error outputting status info from the fencer or CIB")
    return 0


def _report_failure(call: Invocation, output_format: str, failure: CommandFailed) -> int:
    """Report a failure, usually that the cluster cannot be reached, and return its exit code.

    The xml format still gets a result document. The simple format gets the status line that monitoring systems expect.
    """
    if output_format == "xml":
        root = new_result_document(call)
        call.out.write(finish_result_document(root, failure.code, (f"{call.name}: {failure.message}",)))
    elif output_format == "simple":
        call.print(f"CLUSTER CRIT: {failure.message}")
    else:
        call.print_error(f"{call.name}: {failure.message}")
    return failure.code


def _interval_ms(parsed: ParsedArgs) -> int:
    interval_text = parsed.get("interval")
    milliseconds = parse_interval_ms(interval_text, None) if interval_text is not None else DEFAULT_REFRESH_MS
    if milliseconds is None or milliseconds < 100:
        raise CommandFailed(Exit.USAGE, f"Invalid value for -i: {interval_text}; give a time such as 5 or 2s")
    return milliseconds


def _replace_file(path: str, text: str) -> None:
    """Replace a file atomically, so that a reader never sees a partial page."""
    # `is_masked=True` applies the umask to the mode 0o666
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
        with open(call.resolve_path(pid_file), "w", encoding="ascii") as file:
            file.write(f"{os.getpid()}\n")


def _colorize(call: Invocation, output: str, output_format: str) -> str:
    return colourize(output, _COLOUR_RULES) if call.uses_colour and output_format in ("console", "text") else output


def _refresh_forever(call: Invocation, parsed: ParsedArgs, output_format: str, display_options: DisplayOptions) -> int:
    """Refresh the status until the command is interrupted or the user presses q."""
    interval_seconds = _interval_ms(parsed) / 1000
    output_path = parsed.get("output-to") or parsed.get("as-html")

    def render_page() -> str:
        try:
            return _render(call, parsed, output_format, _fetch_status(call, display_options))
        except CommandFailed as failure:
            if failure.code != Exit.DISCONNECT:
                raise
            return f"{call.name}: {failure.message}\nRetrying every {interval_seconds:g} s\n"

    if (
        call.out_is_tty
        and call.stdin_is_tty
        and output_path in (None, "-")
        and call.environ.get("TERM", "dumb") != "dumb"
    ):
        return _run_interactive(
            lambda: _colorize(call, render_page(), output_format), display_options, interval_seconds
        )
    while True:
        if output_path and output_path != "-":
            _replace_file(call.resolve_path(output_path), render_page())
        else:
            sys.stdout.write(_CLEAR_SCREEN if call.uses_colour else "")
            call.out.write(_colorize(call, render_page(), output_format))
            sys.stdout.flush()
        time.sleep(interval_seconds)


def _run_interactive(render_page: Callable[[], str], display_options: DisplayOptions, interval_seconds: float) -> int:
    from ..monitor.screen import TERMINAL_CLOSED, Screen  # imported late: no other command needs the terminal modules

    is_help_shown = False
    with Screen() as screen:
        while True:
            screen.show(options.format_help_page(display_options, _HELP_BY_KEY) if is_help_shown else render_page())
            key = screen.read_key(None if is_help_shown else interval_seconds)
            if key in (options.QUIT_KEY, TERMINAL_CLOSED):
                return 0
            if key is not None:
                has_toggled = options.on_key(display_options, key)
                is_help_shown = key == options.HELP_KEY or (is_help_shown and has_toggled)
