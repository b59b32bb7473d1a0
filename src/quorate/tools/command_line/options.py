"""Table-driven command-line options for the Pacemaker-compatible commands. One table drives both parsing and `--help`.

Long options take `--name=VALUE` or `--name VALUE`. Short options may be combined (`-Ql`) and may have their value
attached (`-oX`). As in GLib, an option with an optional value takes the next argument unless that begins with a dash.
Long options may be abbreviated as long as that is unambiguous. Positional arguments are kept in order.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from itertools import groupby

import msgspec

from ..failure import CommandFailed, Exit
from ..invocation import Invocation

PACEMAKER_VERSION = "2.1.5"  # the version of Pacemaker whose command-line interface is implemented
OUTPUT_GROUP, IGNORED_GROUP, ABOUT_GROUP = "Output", "Accepted and ignored", "About this command"
_HELP_WIDTH = 100
_HELP_TEXT_COLUMN = 32


class CommandOption(msgspec.Struct, frozen=True, kw_only=True):
    """One option of a command."""

    # The option's names, without dashes. Its value is stored under the first long name, or else the first name.
    names: tuple[str, ...]
    help_text: str = msgspec.field(name="text")
    metavar: str = msgspec.field(
        default="", name="value"
    )  # the placeholder for the value in the help; empty for a flag
    optional: bool = False  # the value may be omitted
    group: str = "Options"
    hidden: bool = False  # left out of the help; used for legacy aliases

    @property
    def key(self) -> str:
        return next((n for n in self.names if len(n) > 1), self.names[0])

    @property
    def summary(self) -> str:
        """Return the first sentence of the help, for menus that have one line for each option."""
        return IGNORED_GROUP if self.group == IGNORED_GROUP else self.help_text.partition(". ")[0].rstrip(".")


class Example(msgspec.Struct, frozen=True):
    """A command line for the help and the manual. The tests run a command's examples in their order."""

    purpose: str
    line: str


def opt(
    names: str, help_text: str, metavar: str = "", *, optional: bool = False, hidden: bool = False
) -> CommandOption:
    """Declare an option. `names` is a space-separated list, such as "Q query"."""
    return CommandOption(
        names=tuple(names.split()), help_text=help_text, metavar=metavar, optional=optional, hidden=hidden
    )


def option_group(heading: str, *options: CommandOption) -> tuple[CommandOption, ...]:
    """Return the options, placed under `heading` in the help."""
    return tuple(msgspec.structs.replace(option, group=heading) for option in options)


class ParsedArgs(msgspec.Struct):
    """A parsed command line."""

    # (key, value) in command-line order; "" for a flag or an omitted value
    items: list[tuple[str, str]] = msgspec.field(default_factory=list)
    positionals: list[str] = msgspec.field(default_factory=list)

    def __contains__(self, key: str) -> bool:
        return any(k == key for k, _ in self.items)

    def get(self, key: str, default: str | None = None) -> str | None:
        """Return the option's value. As with getopt, the last occurrence wins."""
        for k, value in reversed(self.items):
            if k == key:
                return value
        return default

    def get_text(self, key: str, default: str = "") -> str:
        value = self.get(key)
        return default if value is None else value

    def get_all(self, key: str) -> list[str]:
        return [value for k, value in self.items if k == key]

    def count(self, key: str) -> int:
        return sum(1 for k, _ in self.items if k == key)

    def last_of(self, *keys: str) -> tuple[str, str] | None:
        """Return the key and value of whichever of these options came last, or None."""
        for k, value in reversed(self.items):
            if k in keys:
                return k, value
        return None


OUTPUT_OPTIONS = (
    *option_group(
        OUTPUT_GROUP,
        opt("output-as", "Write text (the default), or xml: one document with the result and any errors.", "FORMAT"),
        opt("output-to", "Write the result to FILE, replacing its content. - is standard output.", "FILE"),
    ),
    *option_group(IGNORED_GROUP, opt("text-fancy", "Text has only one layout.", hidden=True)),
)
VERSION_OPTION = CommandOption(
    names=("$", "version"), help_text="Print which Pacemaker release this command stands in for.", group=ABOUT_GROUP
)
APPLICATION_OPTIONS = (VERSION_OPTION, *option_group(IGNORED_GROUP, opt("V verbose", "This command has no debug log.")))


class OptionTable(msgspec.Struct, frozen=True):
    """The options and the help of one command."""

    command: str
    summary: str  # one line, without a full stop
    options: tuple[CommandOption, ...]
    usage: str = "[OPTION ...]"
    description: str = ""  # a paragraph that follows the summary
    examples: tuple[Example, ...] = ()
    notes: str = ""  # follows the options, and keeps its line breaks
    help_letter: str = "?"  # the short form of --help that the help shows

    def parse(self, args: list[str]) -> ParsedArgs:
        """Parse a command line. Raises CommandFailed with Exit.USAGE."""
        return _Parser(self).run(args)

    @property
    def documented_options(self) -> tuple[CommandOption, ...]:
        """Return the visible options and --help, group by group. The groups that all commands share come last."""
        options = [option for option in self.options if not option.hidden]
        options += option_group(ABOUT_GROUP, opt(f"{self.help_letter} help", "Print all options, with examples."))
        shared_groups = [OUTPUT_GROUP, IGNORED_GROUP, ABOUT_GROUP]
        groups = [option.group for option in options if option.group not in shared_groups] + shared_groups
        return tuple(sorted(options, key=lambda option: groups.index(option.group)))

    def format_help(self) -> str:
        """Return the text of --help. pcs detects features by searching it for `--name` and `--name=`."""
        sections = [f"Usage:\n  {self.command} {self.usage}", f"{self.summary}.", _wrap(self.description)]
        for group, options in groupby(self.documented_options, lambda option: option.group):
            sections.append("\n".join([f"{group}:", *map(_format_option_help, options)]))
        sections.append(self.notes)
        if self.examples:
            sections.append("Examples:\n" + format_examples(self.examples, "  "))
        return "\n\n".join(filter(None, sections)) + "\n"


def format_examples(examples: tuple[Example, ...], indent: str = "") -> str:
    """Return the examples as lines for a shell, each below a comment with its purpose."""
    return "\n".join(f"{indent}# {example.purpose}\n{indent}{example.line}" for example in examples)


def _format_option_help(option: CommandOption) -> str:
    short_forms = [f"-{n}" for n in option.names if len(n) == 1]
    long_forms = [f"--{n}" for n in option.names if len(n) > 1]
    head = "  " + ", ".join(short_forms[:1] + long_forms[:1])
    if option.metavar:
        value = ("=" if long_forms else " ") + option.metavar
        head += f"[{value}]" if option.optional else value
    text = _wrap(option.help_text, " " * _HELP_TEXT_COLUMN)
    return head + text[len(head) :] if len(head) + 2 <= _HELP_TEXT_COLUMN else f"{head}\n{text}"


def _wrap(text: str, indent: str = "") -> str:
    import textwrap  # imported lazily: only the help needs it

    return textwrap.fill(text, _HELP_WIDTH, initial_indent=indent, subsequent_indent=indent, break_on_hyphens=False)


class _Parser:
    def __init__(self, table: OptionTable) -> None:
        self.table = table
        self.by_name = {name: option for option in table.options for name in option.names}

    def run(self, args: list[str]) -> ParsedArgs:
        parsed = ParsedArgs()
        index = 0
        while index < len(args):
            arg = args[index]
            index += 1
            if arg == "--":
                parsed.positionals += args[index:]
                break
            if arg.startswith("--"):
                index = self._parse_long(parsed, arg[2:], args, index)
            elif arg.startswith("-") and len(arg) > 1:
                index = self._parse_short(parsed, arg[1:], args, index)
            else:
                parsed.positionals.append(arg)
        return parsed

    def _parse_long(self, parsed: ParsedArgs, body: str, args: list[str], index: int) -> int:
        name, equals, value = body.partition("=")
        if name.startswith("help"):
            parsed.items.append(("help", ""))
            return index
        option = self.by_name.get(name) if len(name) > 1 else None
        if option is None:
            option = self._resolve_abbreviation(name, body)
        if not option.metavar:
            if equals:
                raise CommandFailed(Exit.USAGE, f"Option --{name} does not take a value")
            parsed.items.append((option.key, ""))
            return index
        if equals:
            parsed.items.append((option.key, value))
            return index
        return self._consume_value(parsed, option, f"--{name}", args, index)

    def _resolve_abbreviation(self, name: str, body: str) -> CommandOption:
        matches = {o.key: o for n, o in self.by_name.items() if len(n) > 1 and n.startswith(name)}
        if len(matches) == 1:
            return next(iter(matches.values()))
        if matches:
            candidates = ", ".join(f"--{key}" for key in sorted(matches))
            raise CommandFailed(Exit.USAGE, f"Option --{name} is ambiguous ({candidates})")
        import difflib  # imported lazily: only a mistyped option needs it

        visible_names = [n for n, o in self.by_name.items() if len(n) > 1 and not o.hidden]
        close_matches = difflib.get_close_matches(name, visible_names, n=1, cutoff=0.6)
        raise CommandFailed(
            Exit.USAGE, f"Unknown option --{body}" + (f"; did you mean --{close_matches[0]}?" if close_matches else "")
        )

    def _consume_value(
        self, parsed: ParsedArgs, option: CommandOption, spelling: str, args: list[str], index: int
    ) -> int:
        if index < len(args) and not (option.optional and args[index].startswith("-") and len(args[index]) > 1):
            parsed.items.append((option.key, args[index]))
            return index + 1
        if option.optional:
            parsed.items.append((option.key, ""))
            return index
        raise CommandFailed(Exit.USAGE, f"Missing argument for {spelling}")

    def _parse_short(self, parsed: ParsedArgs, option_chars: str, args: list[str], index: int) -> int:
        position = 0
        while position < len(option_chars):
            char = option_chars[position]
            position += 1
            option = self.by_name.get(char)
            if option is None:
                if char in "?h":
                    parsed.items.append(("help", ""))
                    continue
                raise CommandFailed(Exit.USAGE, f"Unknown option -{char}")
            if not option.metavar:
                parsed.items.append((option.key, ""))
                continue
            rest = option_chars[position:]
            if rest and not (option.optional and rest[0] in self.by_name and not rest[0].isdecimal()):
                parsed.items.append((option.key, rest[1:] if rest.startswith("=") else rest))
                return index
            if rest:
                parsed.items.append((option.key, ""))
                continue
            return self._consume_value(parsed, option, f"-{char}", args, index)
        return index


def with_options(
    table: OptionTable,
) -> Callable[[Callable[[Invocation, ParsedArgs], int]], Callable[[Invocation], int]]:
    """Return a decorator that turns a function taking the parsed options into a command's `main`.

    The decorator handles --help and --version itself.
    """

    def main(run: Callable[[Invocation, ParsedArgs], int], call: Invocation) -> int:
        parsed = table.parse(call.args)
        if "help" in parsed:
            call.out.write(table.format_help())
        elif "version" in parsed:
            call.print(f"Pacemaker {PACEMAKER_VERSION}")
            call.print("Written by the quorate contributors (a replacement with Pacemaker's command line)")
        else:
            return run(call, parsed)
        return 0

    return lambda run: partial(main, run)
