"""Generates the completion of `quorate` for bash, zsh and fish from its click commands.

Subcommands, options and choices are written into the scripts, so they need no Python when the user presses the tab key.
Only the names of nodes and resources are fetched (`completion_names.py`). The scripts read them line by line, and never
let the shell expand them.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator

import click
import msgspec

from quorate.cli.main import NAMES_VARIABLE, SUBCOMMANDS
from quorate.model.alerts.answers import DECISIONS

# The completion of a value is a string: "@nodes", "@resources", "@files", "" for nothing, or choices with spaces
# between them.
_NODES, _RESOURCES, _FILES = "@nodes", "@resources", "@files"
# By the placeholder that `--help` shows.
_VALUES_BY_PLACEHOLDER = {
    **dict.fromkeys(("NODE", "NODES", "CONTROLLER"), _NODES),
    **dict.fromkeys(("SERVICE", "RESOURCE"), _RESOURCES),
    **dict.fromkeys(
        ("FILE", "PATH", "PROGRAM", "DISK", "DEVICE", "RECORDING", "OUTPUT", "OLD-DISK", "NEW-DISK"), _FILES
    ),
}
# The arguments of the commands whose placeholders do not say what they are.
_ARGUMENTS_BY_COMMAND = {
    "help": (" ".join(SUBCOMMANDS),),
    "node remove": (_NODES,),
    "node rename": (_NODES,),
    "node replace": (_NODES,),
    "remote-key": (_NODES,),
    "takeover": (" ".join(DECISIONS), _NODES),
}
_WITHOUT_CLUSTER = ("init", "join", "invite", "import", "lab")  # Their nodes are not those of a cluster that runs here.
_FETCH_NAMES = "quorate 2>/dev/null </dev/null"


class OptionSpec(msgspec.Struct, frozen=True):
    """An option, as far as completion needs it."""

    names: tuple[str, ...]
    summary: str
    values: str | None  # None for a flag


class CommandSpec(msgspec.Struct, frozen=True, kw_only=True):
    """A command, as far as completion needs it."""

    path: str  # such as "quorate node add"
    summary: str
    options: tuple[OptionSpec, ...]
    arguments: tuple[str, ...]  # the values at each position
    further_arguments: str  # the values at all later positions
    subcommands: dict[str, CommandSpec]

    def walk(self) -> Iterator[CommandSpec]:
        """Yield this command and all commands below it."""
        yield self
        for subcommand in self.subcommands.values():
            yield from subcommand.walk()


def describe_command(command: click.Command, path: str = "quorate", parent: click.Context | None = None) -> CommandSpec:
    """Return the description of a command and its subcommands. This imports all of them."""
    context = click.Context(command, parent=parent, **command.context_settings)
    parameters = command.get_params(context)
    options = tuple(
        OptionSpec(
            # Releases of click order the names of the help option differently.
            tuple(sorted((*option.opts, *option.secondary_opts), key=len)),
            " ".join((option.help or "").split()).partition(". ")[0].rstrip("."),
            None if option.is_flag or option.count else _values_of(option, path),
        )
        for option in parameters
        if isinstance(option, click.Option) and not option.hidden
    )
    arguments = [parameter for parameter in parameters if isinstance(parameter, click.Argument)]
    single_values = tuple(_values_of(argument, path) for argument in arguments if argument.nargs == 1)
    subcommands = {}
    if isinstance(command, click.Group):
        for name in command.list_commands(context):
            if (subcommand := command.get_command(context, name)) is not None and not subcommand.hidden:
                subcommands[name] = describe_command(subcommand, f"{path} {name}", context)
    entry = SUBCOMMANDS.get(path.removeprefix("quorate "))
    return CommandSpec(
        path=path,
        summary=entry[2] if entry else command.get_short_help_str(200),
        options=options,
        arguments=_ARGUMENTS_BY_COMMAND.get(path.removeprefix("quorate "), single_values),
        further_arguments=next((_values_of(argument, path) for argument in arguments if argument.nargs < 0), ""),
        subcommands=subcommands,
    )


def _values_of(parameter: click.Parameter, path: str) -> str:
    if isinstance(parameter.type, click.Choice):
        return " ".join(map(str, parameter.type.choices))
    if isinstance(parameter.type, click.Path | click.File):
        return _FILES
    placeholder = (parameter.metavar or parameter.name or "").upper().strip("[]. ")
    values = _VALUES_BY_PLACEHOLDER.get(placeholder, "")
    return "" if values == _NODES and path.split()[1] in _WITHOUT_CLUSTER else values


def format_bash_names(kind: str) -> str:
    """Return a bash command that adds the names of `kind` that begin with `$cur` to COMPREPLY. It sets `word`."""
    return (
        'while IFS= read -r word; do printf -v word %q "$word"; [[ $word == "$cur"* ]] && COMPREPLY+=("$word"); '
        f"done < <({NAMES_VARIABLE}={kind} {_FETCH_NAMES})"
    )


_BASH_NAMES = format_bash_names("${entry#@}")
# bash splits words at = and :, so `--node=n1` arrives as three words.
_BASH_FUNCTION = rf"""
_quorate_quorate()
{{
    local cur=${{COMP_WORDS[COMP_CWORD]}} path=quorate position=0 option= is_joined= entry word i
    for ((i = 1; i < COMP_CWORD; i++)); do
        word=${{COMP_WORDS[i]}}
        if [[ $word == [=:] ]]; then
            is_joined=yes
            continue
        elif [[ $option$is_joined ]]; then
            option=
        elif [[ $word == -?* ]]; then
            _quorate_entry "$path/$word" && option=$word
        elif ((position == 0)) && _quorate_entry "$path $word/options"; then
            path+=" $word"
        else
            position=$((position + 1))
        fi
        is_joined=
    done
    if [[ $option ]]; then
        [[ $cur == = ]] && cur=
        _quorate_entry "$path/$option"
    elif [[ $is_joined ]]; then
        entry=
    elif [[ $cur == -* ]]; then
        _quorate_entry "$path/options"
    else
        _quorate_entry "$path/$position" || _quorate_entry "$path/further"
    fi
    COMPREPLY=()
    case $entry in
        {_FILES}) compopt -o default 2>/dev/null ;;
        @*) {_BASH_NAMES} ;;
        *) mapfile -t COMPREPLY < <(IFS=' '; compgen -W "$entry" -- "$cur") ;;
    esac
    return 0
}}
complete -F _quorate_quorate quorate
"""


def format_bash(root: CommandSpec) -> str:
    lines = ["# Completion of quorate for bash", "_quorate_entry()", "{", "    case $1 in"]
    for command in root.walk():
        entries = {"options": " ".join(name for option in command.options for name in option.names)}
        entries |= {
            name: option.values for option in command.options for name in option.names if option.values is not None
        }
        arguments = (" ".join(command.subcommands),) if command.subcommands else command.arguments
        entries |= {str(position): values for position, values in enumerate(arguments)}
        if command.further_arguments:
            entries["further"] = command.further_arguments
        lines += [f"        '{command.path}/{key}') entry={shlex.quote(values)} ;;" for key, values in entries.items()]
    lines += ["        *) entry=; return 1 ;;", "    esac", "}"]
    return "\n".join(lines) + _BASH_FUNCTION


_ZSH_HEADER = f"""#compdef quorate

_quorate_names() {{
    local -a names
    names=(${{(f)"$({NAMES_VARIABLE}=$1 {_FETCH_NAMES})"}})
    compadd -a names
}}
"""


def format_zsh(root: CommandSpec) -> str:
    functions = [line for command in root.walk() for line in _zsh_function(command)]
    return "\n".join([_ZSH_HEADER, *functions, f'{_zsh_function_name(root)} "$@"', ""])


def _zsh_function_name(command: CommandSpec) -> str:
    return "_quorate_" + command.path.replace(" ", "_")


def _zsh_function(command: CommandSpec) -> Iterator[str]:
    specs = []
    for option in command.options:
        summary = option.summary.translate(str.maketrans("[]", "()", ":\\"))
        for name in option.names:
            separator = "" if option.values is None else "=" if name.startswith("--") else "+"
            value = "" if option.values is None else f":value:{_zsh_action(option.values)}"
            specs.append(f"{name}{separator}[{summary}]{value}")
    if command.subcommands:
        specs += ["1: :->command", "*:: :->arguments"]
    else:
        specs += [f":argument:{_zsh_action(values)}" for values in command.arguments]
        specs += [f"*:argument:{_zsh_action(command.further_arguments)}"]
    yield f"{_zsh_function_name(command)}() {{"
    yield "    local curcontext=$curcontext state state_descr line result=1"
    yield "    local -A opt_args"
    yield "    _arguments -C \\\n        " + " \\\n        ".join(map(shlex.quote, specs)) + " && result=0"
    if command.subcommands:
        choices = " ".join(shlex.quote(f"{name}:{spec.summary}") for name, spec in command.subcommands.items())
        yield "    case $state:$words[1] in"
        yield f"        command:*) local -a choices=({choices}); _describe -t commands command choices && result=0 ;;"
        for name, spec in command.subcommands.items():
            yield f"        arguments:{name}) {_zsh_function_name(spec)} && result=0 ;;"
        yield "    esac"
    yield "    return result"
    yield "}"


def _zsh_action(values: str) -> str:
    if values == _FILES:
        return "_files"
    if values.startswith("@"):
        return f"{{_quorate_names {values[1:]}}}"
    return f"({values})"


# `__quorate_at PATH [FIRST [LAST]]` is true in that command, if the cursor is at an argument in that range.
_FISH_FUNCTIONS = f"""
function __quorate_at
    set -l words (commandline -opc)
    if test "$__quorate_words" != "$words"
        set -g __quorate_words "$words"
        set -g __quorate_path quorate
        set -g __quorate_position 0
        set -l is_value
        for word in $words[2..]
            if set -q is_value[1]
                set is_value
            else if string match -q -- '-*' $word
                contains -- "$__quorate_path/$word" $__quorate_value_options; and set is_value yes
            else if test $__quorate_position = 0; and contains -- "$__quorate_path $word" $__quorate_paths
                set __quorate_path "$__quorate_path $word"
            else
                set __quorate_position (math $__quorate_position + 1)
            end
        end
    end
    test "$__quorate_path" = $argv[1]; or return
    not set -q argv[2]; or test $__quorate_position -ge $argv[2]; or return
    not set -q argv[3]; or test $__quorate_position -le $argv[3]
end

function __quorate_names
    env {NAMES_VARIABLE}=$argv[1] {_FETCH_NAMES}
end

complete -c quorate -f"""


def format_fish(root: CommandSpec) -> str:
    commands = list(root.walk())
    value_options = [
        f"'{command.path}/{name}'"
        for command in commands
        for option in command.options
        for name in option.names
        if option.values is not None
    ]
    lines = [
        "# Completion of quorate for fish",
        "set -g __quorate_paths " + " ".join(f"'{command.path}'" for command in commands),
        "set -g __quorate_value_options " + " ".join(value_options),
        _FISH_FUNCTIONS,
    ]
    for command in commands:
        for name, spec in command.subcommands.items():
            lines.append(f"{_fish_rule(command, ' 0 0')} -a {name} -d {_fish_quote(spec.summary)}")
        for option in command.options:
            names = " ".join(f"-l {name[2:]}" if name.startswith("--") else f"-s {name[1:]}" for name in option.names)
            value = "" if option.values is None else f" -r {_fish_values(option.values)}"
            lines.append(f"{_fish_rule(command)} {names}{value} -d {_fish_quote(option.summary)}")
        ranges = {f" {position} {position}": values for position, values in enumerate(command.arguments)}
        ranges[f" {len(command.arguments)}"] = command.further_arguments
        lines += [f"{_fish_rule(command, span)} {_fish_values(values)}" for span, values in ranges.items() if values]
    return "\n".join(lines) + "\n"


def _fish_rule(command: CommandSpec, positions: str = "") -> str:
    return f"complete -c quorate -n '__quorate_at \"{command.path}\"{positions}'"


def _fish_values(values: str) -> str:
    if values == _FILES:
        return "-F"
    if values.startswith("@"):
        return f"-f -a '(__quorate_names {values[1:]})'"
    return f"-f -a '{values}'" if values else "-f"


def _fish_quote(text: str) -> str:
    return "'" + text.replace("\\", "\\\\").replace("'", "\\'") + "'"
