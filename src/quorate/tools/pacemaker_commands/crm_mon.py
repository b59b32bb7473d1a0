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
from ..command_line.options import (
    IGNORED_GROUP,
    OUTPUT_GROUP,
    PACEMAKER_VERSION,
    VERSION_OPTION,
    Example,
    OptionTable,
    ParsedArgs,
    opt,
    option_group,
    with_options,
)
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


TABLE = OptionTable(
    "crm_mon",
    "Watch which nodes are up, where resources run and what has failed",
    (
        *option_group(
            "Once or continuously",
            opt("1 one-shot", "Print one snapshot and return to the shell."),
            opt("s simple-status", "Print one line for a monitoring system. Exits with 1 if a service is down."),
            opt("i interval", "Pause this long between redraws. Default: 5s; minimum: 100ms.", "DURATION"),
            opt("d daemonize", "Detach from the terminal, and keep rewriting the --output-to file."),
            opt("p pid-file", "Have --daemonize write its PID to FILE.", "FILE"),
        ),
        *option_group(
            "Show more",
            opt("r inactive", "Add the resources that run nowhere."),
            opt("f failcounts", "Add how often each resource has failed on each node."),
            opt("o operations", "Add the recorded results of starts, stops and monitors."),
            opt("t timing-details", "Add those results with their times and durations."),
            opt("A show-node-attributes", "Add each node's attributes, such as promotion scores."),
            opt("c tickets", "Add the tickets, and whether this site holds them."),
            opt(
                "L neg-locations",
                "Add the bans that keep resources off nodes. PREFIX selects them by id: cli- finds those of "
                "crm_resource.",
                "PREFIX",
                optional=True,
            ),
            opt(
                "m fence-history",
                "Choose how much fencing is listed. Level 0 hides it. Level 1, the usual view, has what is under "
                "way, has failed or followed a recent failure. Level 2, or a bare -m, has the latest event of each "
                "kind, and 3 has every event.",
                "LEVEL",
                optional=True,
            ),
            opt("R show-detail", "Add internal ids and descriptions, and give each clone instance its own line."),
            opt("V verbose", "Print quorate's warnings and notes to a pipe or file too, as to a terminal."),
            opt("show-description", "Add the description attribute of each resource.", hidden=True),
            opt("I include", "Switch on these sections, separated by commas. Their names are below.", "SECTIONS"),
        ),
        *option_group(
            "Show less",
            opt("node", "Leave out the other nodes. NODE may also be a tag.", "NODE"),
            opt("resource", "Leave out the other resources. RESOURCE may also be a tag.", "RESOURCE"),
            opt("b brief", "Count the resources of each agent, in place of listing them."),
            opt("D hide-headers", "Leave out the cluster summary at the top."),
            opt("Q quiet", "Leave out the times of the last update and change."),
            opt("U exclude", "Switch off these sections, separated by commas.", "SECTIONS"),
        ),
        *option_group(
            OUTPUT_GROUP,
            opt("n group-by-node", "List under each node what it runs."),
            opt(
                "output-as",
                "Write xml or json for programs, html for a browser, or text. The default, console, equals text.",
                "FORMAT",
            ),
            opt("output-to", "Write the status to FILE, replacing it at each redraw. - is standard output.", "FILE"),
            opt("html-title", 'Call the HTML page TITLE in place of "Cluster Status".', "TITLE"),
            opt("html-stylesheet", "Have the HTML page load its CSS from URL.", "URL"),
            opt("html-cgi", "Print the HTML page once, after the Content-Type line that a web server expects."),
            opt("h as-html", "Short for --output-as=html --output-to=FILE.", "FILE"),
            opt("w web-cgi", "Short for --output-as=html --html-cgi."),
            opt("X as-xml", "Print the XML that older scripts read, whose root element is crm_mon."),
        ),
        *option_group(
            "Not available",
            opt("E external-agent", "Fails. To have a program called on events, configure an alert.", "FILE"),
        ),
        *option_group(
            IGNORED_GROUP,
            opt("e external-recipient", "Alerts have their own recipients.", "RCPT"),
            opt("W watch-fencing", "Alerts report fencing."),
            opt("N disable-ncurses", "For plain output, redirect it or set TERM=dumb."),
            opt("j pending", "Actions under way are always shown.", hidden=True),
            opt("text-fancy", "Text has only one layout.", hidden=True),
        ),
        VERSION_OPTION,
    ),
    usage="[OPTION ...]",
    description="The status is redrawn until you quit. XML, JSON and the status of a CIB_file are printed once.",
    examples=(
        Example("Take one look, with stopped resources and fail counts", "crm_mon -1 --inactive --failcounts"),
        Example("Get the status in a script", "crm_mon --output-as=json"),
    ),
    notes="Keys:\n"
    "  While the status is on the screen, the letter of an option such as -r or -f switches that part on\n"
    "  or off. ? lists the keys, and q quits. NO_COLOR=1 turns colours off.\n\n"
    "Sections (--include and --exclude apply from left to right):\n"
    "  at the top  summary, or its parts: stack, dc, times, counts, maint-mode\n"
    "  state       options, nodes, resources, attributes, tickets, bans[:PREFIX]\n"
    "  history     failures, failcounts, operations\n"
    "  fencing     fencing, or its parts: fencing-pending, fencing-failed, fencing-succeeded\n"
    "  whole sets  all, none, default",
)

_ONE_SHOT_OPTIONS = ("one-shot", "web-cgi", "html-cgi")
_CLEAR_SCREEN = "\033[2J\033[H"
_HELP_BY_KEY = {option.names[0]: option.summary for option in TABLE.options}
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
    is_on_terminal = call.out_is_tty and parsed.get("output-to") in (None, "-")
    display_options.is_for_script = not (is_on_terminal or "verbose" in parsed or output_format == "html")
    display_options.is_on_terminal = is_on_terminal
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
        raise CommandFailed(Exit.USAGE, "--fence-history takes 0, 1, 2 or 3")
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
        if status.is_service_down or status.is_failover_at_risk:
            return 1  # This is the warning of a monitoring plugin. Pacemaker's own warnings keep their exit code.
        call.print_error(f"{call.name}: the status has a warning; `crm_mon -1` shows the details")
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
        raise CommandFailed(Exit.USAGE, "--daemonize needs a file to write to: add --output-to")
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
