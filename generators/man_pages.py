"""Generates man pages and completions for bash, zsh and fish from the same tables that parse the commands' options.

They are stored in `share/`, as they are installed.
The sources are the option tables of the Pacemaker-compatible commands (`OptionTable`), the levels and
commands of the crm shell (`shell/levels`), and the subcommands of `quorate`. crm and the Corosync-compatible
commands have their own parsers, so their tables (`HELP`) only describe the options.
"""

from __future__ import annotations

import importlib
from collections.abc import Iterator

import msgspec

from quorate.cli.main import DAILY_COMMANDS, SUBCOMMANDS, quorate
from quorate.tools.command_line.options import CommandOption, Example, OptionTable, format_examples
from quorate.tools.invocation import COMPAT_COMMANDS
from quorate.tools.pacemaker_commands import command_module
from quorate.tools.shell import levels
from quorate.tools.shell import main as shell

from . import completion_scripts, other_man_pages, roff

MAN_SECTION = 8
_NAME_KINDS = {"RESOURCE": "resources", "CLONE": "resources", "NODE": "nodes"}  # by placeholder or option name
_LEVELS_WITH_NAMES = ("resource", "node", "maintenance")
_BASH_ARGUMENT_PLACE = (
    "    ((COMP_CWORD > i + 1)) || return",
    '    local word place="$first ${COMP_WORDS[i + 1]} $((COMP_CWORD - i - 1))"',
)
_BASH_OPTION_PLACE = (  # bash splits `--node=n1` into three words.
    "    local word place=${COMP_WORDS[COMP_CWORD - 1]}",
    "    [[ $place == = ]] && place=${COMP_WORDS[COMP_CWORD - 2]}",
    "    [[ $cur == = ]] && cur=",
)
ENVIRONMENT = (
    ("CIB_file", "a file with a configuration to work on instead of the cluster"),
    ("CIB_shadow", "name of a shadow configuration to work on"),
    ("QUORATE_CONFIG", "the node's quorate.toml, where it is not /etc/quorate/quorate.toml"),
)


class CommandDoc(msgspec.Struct, frozen=True, kw_only=True):
    """The data for one command's man page and completions."""

    name: str
    summary: str
    usage: str
    options: tuple[CommandOption, ...]
    subcommands: dict[str, str]  # first-level subcommands: name -> summary
    nested_subcommands: dict[str, dict[str, str]]  # second-level subcommands: first-level name -> name -> summary
    command_paragraphs: tuple[tuple[str, str], ...] = ()  # paragraphs of the COMMANDS section, as (heading, text)
    description: str = ""
    examples: tuple[Example, ...] = ()
    notes: str = ""
    argument_usages: dict[str, str] = {}  # the arguments of second-level subcommands, by "LEVEL COMMAND"


def all_command_docs() -> list[CommandDoc]:
    """Return the pages of all commands, sorted by name."""
    return sorted([*(_command_doc(name) for name in COMPAT_COMMANDS), _quorate_doc()], key=lambda page: page.name)


def help_table(name: str) -> OptionTable:
    """Return the table that a compatible command prints for --help."""
    module = shell if name == "crm" else command_module(name)
    table: OptionTable = getattr(module, "TABLE", None) or module.HELP
    return table


def _command_doc(name: str) -> CommandDoc:
    table = help_table(name)
    page = CommandDoc(
        name=name,
        summary=table.summary,
        description=table.description,
        usage=table.usage,
        options=table.documented_options,
        subcommands={},
        nested_subcommands={},
        examples=table.examples,
        notes=table.notes,
    )
    return _with_shell_commands(page) if name == "crm" else page


def _with_shell_commands(page: CommandDoc) -> CommandDoc:
    root = levels.load_level(levels.ROOT)
    subcommands = {name: levels.load_level(name).summary for name in levels.top_levels()}
    subcommands |= {command.name: command.summary for command in root.commands if not command.hidden}
    nested_subcommands, details = {}, []
    usages: dict[str, str] = {}
    for name in levels.top_levels():
        level = levels.load_level(name)
        visible_commands = [command for command in level.commands if not command.hidden]
        nested_subcommands[name] = {
            alias: command.summary for command in visible_commands for alias in (command.name, *command.aliases)
        }
        nested_subcommands[name] |= {sublevel: levels.load_level(sublevel).summary for sublevel in level.sublevels}
        for command in visible_commands:
            usages |= {f"{name} {alias}": command.usage for alias in command.names}
            example = f" Example: crm {command.example}" if command.example else ""
            details.append((f"{name} {command.name} {command.usage}".rstrip(), f"{command.summary}.{example}"))
    return msgspec.structs.replace(
        page,
        subcommands=subcommands,
        nested_subcommands=nested_subcommands,
        command_paragraphs=tuple(details),
        argument_usages=usages,
    )


def _quorate_doc() -> CommandDoc:
    commands = SUBCOMMANDS
    subcommands = {name: text for name, (_, _, text) in commands.items()}
    nested_subcommands = {
        name: subcommand
        for name, (module, attribute, _) in commands.items()
        if (subcommand := _subcommands_of(module, attribute))
    }
    details = [
        detail
        for name, text in subcommands.items()
        for detail in (
            (name, text),
            *((f"{name} {subcommand}", summary) for subcommand, summary in nested_subcommands.get(name, {}).items()),
        )
    ]
    options = (
        CommandOption(names=("h", "help"), help_text="Print the daily commands."),
        CommandOption(names=("V", "version"), help_text="Print which release of quorate is installed."),
    )
    return CommandDoc(
        name="quorate",
        summary="Run and administer a high-availability cluster",
        usage="[OPTION ...] COMMAND [ARGUMENT ...]",
        options=options,
        subcommands=subcommands,
        nested_subcommands=nested_subcommands,
        command_paragraphs=tuple(details),
        examples=tuple(Example(purpose.removesuffix("."), line) for line, purpose in DAILY_COMMANDS.items()),
    )


def _subcommands_of(module: str, attribute: str) -> dict[str, str]:
    """Return the subcommands of a click command as name -> short help. Empty if it is not a group."""
    command = getattr(importlib.import_module(module), attribute)
    return {name: subcommand.get_short_help_str(200) for name, subcommand in getattr(command, "commands", {}).items()}


def format_man_page(page: CommandDoc) -> str:
    lines = [
        *roff.format_header(page.name, MAN_SECTION, page.summary),
        ".SH SYNOPSIS",
        f".B {roff.escape(page.name)}",
        roff.escape(page.usage),
    ]
    if page.description:
        lines += [".SH DESCRIPTION", roff.format_paragraph(page.description)]
    if page.command_paragraphs:
        lines.append(".SH COMMANDS")
        for heading, text in page.command_paragraphs:
            lines += [".TP", f".B {roff.escape(heading)}", roff.escape(text)]
    lines.append(".SH OPTIONS")
    group = ""
    for option in page.options:
        if option.group not in (group, "Options"):
            group = option.group
            lines.append(f'.SS "{roff.escape(group)}"')
        lines += [
            ".TP",
            f".B {roff.escape(', '.join(_format_spellings(option)))}",
            roff.format_paragraph(option.help_text),
        ]
    if page.examples:
        lines += [".SH EXAMPLES", *roff.format_verbatim(format_examples(page.examples))]
    lines.append(".SH ENVIRONMENT")
    for name, text in ENVIRONMENT:
        lines += [".TP", f".B {name}", text]
    lines += [
        ".SH EXIT STATUS",
        "0 when it was done; else Pacemaker's codes, as",
        ".BR crm_error (8)",
        "explains them.",
    ]
    if page.notes:
        lines += [".SH NOTES", *roff.format_verbatim(page.notes)]
    return "\n".join(lines) + "\n"


def _format_spellings(option: CommandOption) -> list[str]:
    """Return the option as in `-N NODE` and `--node=NODE`, without legacy aliases."""
    short_spellings = [f"-{n}" + (f" {option.metavar}" if option.metavar else "") for n in option.names if len(n) == 1][
        :1
    ]
    long_spellings = [f"--{n}" + (f"={option.metavar}" if option.metavar else "") for n in option.names if len(n) > 1][
        :1
    ]
    return [*short_spellings, *long_spellings]


def _completion_flags(page: CommandDoc) -> list[str]:
    """Return the current spellings of all options, without values."""
    return [f"--{n}" if len(n) > 1 else f"-{n}" for option in page.options for n in _completable_names(option)]


def _completable_names(option: CommandOption) -> list[str]:
    """Return the option's names that can be typed in every shell, which excludes `-$` and `-?`."""
    return [name for name in option.names[:2] if name[0].isalnum()]


def _name_patterns(page: CommandDoc, kind: str) -> Iterator[str]:
    """Yield the shell patterns of the places that take a name of `kind`: an option, or "LEVEL COMMAND POSITION"."""
    for option in page.options:
        if option.metavar and kind in map(_NAME_KINDS.get, map(str.upper, option.names)):
            yield from (f"--{name}" if len(name) > 1 else f"-{name}" for name in _completable_names(option))
    for command, usage in page.argument_usages.items():
        if command.partition(" ")[0] not in _LEVELS_WITH_NAMES:
            continue
        for position, argument in enumerate(usage.replace(" ...", "...").split(), 1):
            if _NAME_KINDS.get(argument.strip("[]").partition("...")[0]) == kind:
                yield f"'{command} '*" if "..." in argument else f"'{command} {position}'"


def _bash_name_lines(page: CommandDoc) -> list[str]:
    """Return the lines that complete the names of nodes and resources at `$place`."""
    cases = [
        f"        {'|'.join(patterns)}) {completion_scripts.format_bash_names(kind)}; return ;;"
        for kind in ("resources", "nodes")
        if (patterns := list(_name_patterns(page, kind)))
    ]
    return ["    case $place in", *cases, "    esac"] if cases else []


def format_bash_completion(page: CommandDoc) -> str:
    function_name = "_quorate_" + page.name.replace("-", "_")
    lines = [
        f"# Completion of {page.name} for bash",
        f"{function_name}()",
        "{",
        "    local cur=${COMP_WORDS[COMP_CWORD]}",
    ]
    lines += [
        "    case $cur in",
        f'        -*) COMPREPLY=($(compgen -W "{" ".join(_completion_flags(page))}" -- "$cur")); return ;;',
        "    esac",
    ]
    if page.subcommands:
        lines += [
            "    local i=1 first=",
            "    while [ $i -lt $COMP_CWORD ]; do",
            "        case ${COMP_WORDS[i]} in -*) ;; *) first=${COMP_WORDS[i]}; break ;; esac",
            "        i=$((i + 1))",
            "    done",
            "    case $first in",
            f'        "") COMPREPLY=($(compgen -W "{" ".join(page.subcommands)}" -- "$cur")) ;;',
        ]
        for name, subcommands in page.nested_subcommands.items():
            lines.append(
                f'        {name}) [ $COMP_CWORD -eq $((i + 1)) ] && COMPREPLY=($(compgen -W "{" ".join(subcommands)}" -- "$cur")) ;;'
            )
        lines.append("    esac")
    if name_lines := _bash_name_lines(page):
        lines += [*(_BASH_ARGUMENT_PLACE if page.subcommands else _BASH_OPTION_PLACE), *name_lines]
    lines += ["}", f"complete -o default -F {function_name} {page.name}"]
    return "\n".join(lines) + "\n"


def format_zsh_completion(page: CommandDoc) -> str:
    lines = [f"#compdef {page.name}", ""]
    if page.subcommands:
        lines += [
            "local -a words_here",
            "if (( CURRENT == 2 )); then",
            f"    words_here=({_format_zsh_commands(page.subcommands)})",
            "    _describe -t commands command words_here",
            "fi",
        ]
    for number, (name, subcommands) in enumerate(page.nested_subcommands.items()):
        lines += [
            f"{'if' if number == 0 else 'elif'} [[ $words[2] == {name} ]] && (( CURRENT == 3 )); then",
            f"    words_here=({_format_zsh_commands(subcommands)})",
            "    _describe -t commands command words_here",
        ]
    if page.nested_subcommands:
        lines.append("fi")
    specs = [_zsh_option(option, name) for option in page.options for name in _completable_names(option)]
    lines.append("_arguments \\\n    " + " \\\n    ".join([*specs, "'*:file:_files'"]))
    return "\n".join(lines) + "\n"


def _format_zsh_commands(summaries: dict[str, str]) -> str:
    return " ".join(f"'{_strip_special_chars(name)}:{_strip_special_chars(text)}'" for name, text in summaries.items())


def _zsh_option(option: CommandOption, name: str) -> str:
    flag = f"--{name}{'=' if option.metavar else ''}" if len(name) > 1 else f"-{name}"
    value = f":{_strip_special_chars(option.metavar)}:" if option.metavar else ""
    text = option.summary
    return f"'{flag}[{_strip_special_chars(text).replace('[', '(').replace(']', ')')}]{value}'"


def _strip_special_chars(text: str) -> str:
    return text.replace("'", "").replace(":", "").replace("\\", "").replace("`", "")


def format_fish_completion(page: CommandDoc) -> str:
    lines = [f"# Completion of {page.name} for fish"]
    for name, text in page.subcommands.items():
        lines.append(f"complete -c {page.name} -n __fish_use_subcommand -f -a {name} -d '{_strip_special_chars(text)}'")
    for parent, subcommands in page.nested_subcommands.items():
        for name, text in subcommands.items():
            condition = f"'__fish_seen_subcommand_from {parent}'"
            lines.append(f"complete -c {page.name} -n {condition} -f -a {name} -d '{_strip_special_chars(text)}'")
    for option in page.options:
        names = [f"-l {n}" if len(n) > 1 else f"-s {n}" for n in _completable_names(option)]
        text = _strip_special_chars(option.summary)
        lines.append(
            f"complete -c {page.name} {' '.join(names)}{' -r' if option.metavar and not option.optional else ''} -d '{text}'"
        )
    return "\n".join(lines) + "\n"


def generate_files() -> dict[str, str]:
    """Return the contents of all generated files, by path relative to `share`."""
    contents = other_man_pages.generate_pages()
    for page in all_command_docs():
        contents[f"man/man{MAN_SECTION}/{page.name}.{MAN_SECTION}"] = format_man_page(page)
        if page.name == "quorate":
            continue
        contents[f"bash-completion/completions/{page.name}"] = format_bash_completion(page)
        contents[f"zsh/site-functions/_{page.name}"] = format_zsh_completion(page)
        contents[f"fish/vendor_completions.d/{page.name}.fish"] = format_fish_completion(page)
    # `quorate` has options at every level, and completes names too.
    tree = completion_scripts.describe_command(quorate)
    contents["bash-completion/completions/quorate"] = completion_scripts.format_bash(tree)
    contents["zsh/site-functions/_quorate"] = completion_scripts.format_zsh(tree)
    contents["fish/vendor_completions.d/quorate.fish"] = completion_scripts.format_fish(tree)
    return contents
