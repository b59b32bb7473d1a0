"""Shared code of the fence agents: command line, standard input, metadata and exit codes.

The agents are called like those of the fence-agents package: either with options (`-o off -n 3`, `--action=off --plug
3`), or, as a cluster does it, with no arguments and `name=value` lines on standard input. Each agent declares its
options and actions in a table, from which the parser, `--help` and the metadata are generated.

An agent switches power only if it understands the whole call. It does nothing after an unknown option, an extra
argument or two different actions. Standard input is treated more leniently, because a cluster passes on whatever its
configuration contains: an unknown name is reported and ignored, provided that the action is given explicitly. The
default action is `reboot`, as in fence-agents.

The exit code is 0 for success and 1 for failure. For `status` it is 0 for on, 2 for off and 1 for unknown.
"""

import os
import sys
import time

VERSION = "0.5.0"  # quorate's release. This file runs without quorate, so a test keeps the two equal.
ON, OFF, FAILED = 0, 2, 1
POWER = ("on", "off", "reboot")
_SUCCESS_TEXTS = {"on": "Powered ON", "off": "Powered OFF", "reboot": "Rebooted"}
_TRUE, _FALSE = ("1", "yes", "on", "true"), ("0", "no", "off", "false", "")
_CLUSTER_PARAMETERS = ("nodename", "nodeid", "crm_feature_set")  # the cluster passes these to every agent
_STANDARD_OPTIONS = (  # standard options of fence-agents; ignored where they are not declared
    "power_timeout",
    "shell_timeout",
    "login_timeout",
    "disable_timeout",
    "power_wait",
    "stonith_status_sleep",
    "retry_on",
)


class Failure(Exception):
    """The action failed. The message is one sentence for the user, or empty if the error was already printed."""


class UsageError(Failure):
    """The command line or the standard input is invalid."""


class Option:
    """One option of a fence agent.

    - `name` is its name in the cluster configuration.
    - `long` is its name on the command line, if fence-agents uses a different one there. Both names are accepted in
      both places, spelled with - or _.
    - `kind` is string, integer, second, boolean or select (one of `choices`).
    """

    def __init__(self, name, text, kind="string", default="", required=False, short="", long="", value="", choices=()):
        self.name, self.text, self.kind, self.default, self.required = name, text, kind, default, required
        self.short, self.long, self.value, self.choices = short, long or name, value or name, choices

    @property
    def is_flag(self):
        return self.kind == "boolean"

    @property
    def usage(self):
        long = "--" + self.long.replace("_", "-") + ("" if self.is_flag else f"=[{self.value}]")
        return f"-{self.short}, {long}" if self.short else long

    def check(self, text):
        """Raise UsageError if the value is not valid for this kind of option."""
        if self.kind in ("integer", "second") and text:
            try:
                is_valid = float(text) >= 0 and (self.kind == "second" or float(text).is_integer())
            except (ValueError, OverflowError):
                is_valid = False
            if not is_valid:
                raise UsageError(f"{self.name}={text} is no number{' of seconds' if self.kind == 'second' else ''}")
        if self.choices and text not in self.choices:
            raise UsageError(f"{self.name}={text}: it is one of {', '.join(self.choices)}")
        if self.is_flag and text.lower() not in _TRUE + _FALSE:
            raise UsageError(f"{self.name}={text}: it is true or false")


def _common_options(actions):
    return (
        Option("action", f"What to do: {', '.join(actions)}", default="reboot", required=True, short="o"),
        Option(
            "port", "The node, or its outlet, whose power is meant", required=True, short="n", long="plug", value="id"
        ),
    )


_GENERAL_OPTIONS = (
    Option("delay", "Wait so long before power is cut", "second", "0", value="seconds"),
    Option("separator", "What stands between the columns of a list", default=",", short="C", value="char"),
    Option("quiet", "Say nothing on standard error", "boolean", short="q"),
    Option("verbose", "Say what is done, on standard error", "boolean", short="v"),
    Option("verbose_level", "The same, as a number; 0 is silent", "integer", value="level"),
    Option("debug", "Write what is done to this file", short="D", long="debug_file", value="path"),
    Option("version", "Show the version and exit", "boolean", short="V"),
    Option("help", "Show this help and exit", "boolean", short="h"),
)


class Agent:
    """A fence agent: it parses the call, runs the action and prints the result.

    - `options` are added to the options that all agents have. By convention the device's address is also -a and --ip.
    - `actions` are the supported actions, apart from metadata and validate-all.
    - `plugs_are_nodes` makes the node name the default for the plug.
    """

    def __init__(self, name, short, long, options, actions, plugs_are_nodes=False):
        self.name, self.short, self.long = name, short, long
        self.actions = (*actions, "metadata", "validate-all")
        self._plugs_are_nodes = plugs_are_nodes
        own = {option.name for option in options}
        self.options = (
            *_common_options(self.actions),
            *options,
            *(option for option in _GENERAL_OPTIONS if option.name not in own),
        )
        self._by_name = {name: option for option in self.options for name in (option.name, option.long)}
        self._by_short = {option.short: option for option in self.options if option.short}

    def parse_arguments(self, args):
        """Parse the command line into a dict of option values. Raise UsageError if it is invalid or ambiguous."""
        values, args = {}, list(args)
        while args:
            arg = args.pop(0)
            if arg == "--" and not args:
                break
            if arg.startswith("--") and len(arg) > 2:
                self._parse_long_option(arg, args, values)
            elif arg.startswith("-") and not arg.startswith("--") and len(arg) > 1:
                self._parse_short_option(arg, args, values)
            else:
                raise UsageError(f"{arg!r} is no option; options begin with -, as in --action=status")
        return values

    def _parse_long_option(self, arg, args, values):
        name, equals, value = arg[2:].partition("=")
        option = self._find_option(name)
        if option is None:
            if not equals:
                self._pop_value(arg, args)
            self.warn(f"--{name} has no effect on {self.name}")
        elif equals:
            self._set_option(option, value, values)
        else:
            self._set_option(option, "1" if option.is_flag else self._pop_value(arg, args), values)

    def _parse_short_option(self, arg, args, values):
        letters = arg[1:]
        while letters:
            option, letters = self._by_short.get(letters[0]), letters[1:]
            if option is None:
                raise UsageError(f"there is no option -{arg[len(arg) - len(letters) - 1]}")
            if option.is_flag:
                self._set_option(option, "1", values)
            else:
                self._set_option(option, letters or self._pop_value(f"-{option.short}", args), values)
                break

    def _find_option(self, spelling):
        """Return the option with this long name or unique prefix, or None for a standard option that is ignored."""
        name = spelling.replace("-", "_")
        if name in self._by_name:
            return self._by_name[name]
        if name in _STANDARD_OPTIONS:
            return None
        candidates = [
            candidate for candidate in (*self._by_name, *_STANDARD_OPTIONS) if name and candidate.startswith(name)
        ]
        options = {self._by_name.get(candidate) for candidate in candidates}
        if not options:
            raise UsageError(f"there is no option --{spelling}")
        if len(options) > 1:
            raise UsageError(
                f"--{spelling} may be {' or '.join('--' + candidate.replace('_', '-') for candidate in candidates)}"
            )
        return options.pop()

    @staticmethod
    def _pop_value(arg, args):
        if not args:
            raise UsageError(f"{arg} needs a value")
        return args.pop(0)

    @staticmethod
    def _set_option(option, value, values):
        if option.name == "action" and values.get("action", value) != value:
            raise UsageError(f"two actions are given, {values['action']} and {value}")
        if option.name == "port" and values.get("port", value) != value:
            raise UsageError(f"two plugs are given, {values['port']} and {value}")
        if option.name == "verbose":
            values["verbose_level"] = str(int(values.get("verbose_level") or 0) + 1)
        values[option.name] = value

    def parse_lines(self, lines):
        """Parse `name=value` lines into a dict of option values. If a name is repeated, the last line wins."""
        values, unknown = {}, []
        for line in lines:
            line = line.strip()
            if not line or line.startswith("#"):
                continue
            name, equals, value = line.partition("=")
            name, value = name.strip().replace("-", "_"), value.strip()
            if len(value) > 1 and value[0] == value[-1] == '"':
                value = value[1:-1]
            if name == "option":  # the legacy name of `action`
                name = "action"
            if name in _CLUSTER_PARAMETERS and name not in self._by_name:
                values[name] = value
            elif name in self._by_name and equals:
                values[self._by_name[name].name] = value
            elif name not in _STANDARD_OPTIONS:
                unknown.append(name if equals else line)
        if unknown and "action" not in values:
            raise UsageError(f"no action is given, and {unknown[0]!r} is not understood")
        if unknown:
            self.warn(f"passed over, since it is no option: {', '.join(unknown)}")
        return values

    def run(self, act):
        """Parse the call, execute it with `act(action, params)`, and exit.

        `params` has a string for every option. `act` returns ON or OFF for `status`, a tuple of columns per row for
        `list`, and otherwise None. It raises Failure if the action fails.
        """
        self._quiet, self._level, self._file = False, 0, None
        try:
            code = self._run(act)
            sys.stdout.flush()
        except UsageError as failure:
            code = self._report_failure(f"{failure}. Nothing was done; see {self.name} --help")
        except Failure as failure:
            code = self._report_failure(str(failure))
        except BrokenPipeError:
            os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
            code = FAILED
        sys.exit(code)

    def _report_failure(self, text):
        if text:
            self.warn(text)
        return FAILED

    def _run(self, act):
        args = sys.argv[1:]
        if args:
            self._quiet = any(arg in ("-q", "--quiet") for arg in args)
            parsed = self.parse_arguments(args)
        else:
            if sys.stdin.isatty():
                print("Options are read as name=value lines from standard input; --help lists them.", file=sys.stderr)
            parsed = self.parse_lines(sys.stdin)
        params = {option.name: parsed.get(option.name) or option.default for option in self.options}
        if self._plugs_are_nodes:
            params["port"] = params["port"] or parsed.get("nodename", "")
        for name in ("help", "version"):
            if params[name].lower() in _TRUE:
                sys.stdout.write(self.help() if name == "help" else f"{VERSION}\n")
                return 0
        action = parsed.get("action", "reboot").strip().lower()
        action = {"meta-data": "metadata", "manpage": "metadata"}.get(action, action)
        if action == "metadata":
            sys.stdout.write(self.metadata())
            return 0
        if action not in self.actions:
            raise UsageError(f"unsupported action {action or '(none)'}; there are {', '.join(self.actions)}")
        self._configure_logging(params)
        for option in self.options:
            option.check(params[option.name])
        return self._act(act, action, params)

    def _configure_logging(self, params):
        self._quiet = params["quiet"].lower() in _TRUE
        verbose = params["verbose"].lower() in _TRUE
        self._level = int(params["verbose_level"]) if params["verbose_level"].isdecimal() else int(verbose)
        if params["debug"]:
            try:
                self._file = open(
                    params["debug"], "a", encoding="utf-8", opener=lambda path, flags: os.open(path, flags, 0o640)
                )
            except OSError as error:
                raise Failure(f"debug={params['debug']} cannot be written: {error.strerror}") from None

    def _act(self, act, action, params):
        for option in self.options:
            needed = option.required and (option.name != "port" or action in (*POWER, "status"))
            if needed and not params[option.name]:
                raise Failure(f"{option.name}= is missing: {option.text}")
        self.log_verbose(f"{action} {params['port']}".strip())
        if action in ("off", "reboot") and float(params["delay"]) > 0:
            self.log_verbose(f"waiting {params['delay']} s")
            time.sleep(float(params["delay"]))
        answer = act(action, params)
        if action == "status":
            print(f"Status: {'ON' if answer == ON else 'OFF'}")
            return answer
        if action.startswith("list"):
            for columns in answer:
                print(params["separator"].join(columns))
        elif action in POWER:
            print(f"Success: {_SUCCESS_TEXTS[action]}")
        return 0

    _quiet, _level, _file = False, 0, None

    def warn(self, text):
        """Print a one-line message for the user unless --quiet is set, and write it to the debug file."""
        text = " ".join(str(text).split())
        if not self._quiet:
            print(f"{self.name}: {text}", file=sys.stderr)
        self._write_debug_file(text)

    def log_verbose(self, text):
        """Print a message if --verbose is set, and write it to the debug file."""
        if self._level:
            print(f"{self.name}: {text}", file=sys.stderr)
        self._write_debug_file(text)

    def _write_debug_file(self, text):
        if self._file:
            print(time.strftime("%Y-%m-%d %H:%M:%S"), text, file=self._file, flush=True)

    def help(self):
        lines = [
            f"{self.name}: {self.short}",
            "",
            f"Usage: {self.name} [options]",
            "",
            "Without options they are read as name=value lines from standard input.",
            "",
        ]
        for option in self.options:
            default = f" (default {option.default})" if option.default else ""
            lines.append(f"  {option.usage:<34} {option.text}{default}")
        return "\n".join(lines) + "\n"

    def metadata(self):
        """Return the metadata XML, which follows the schema of fence-agents (metadata.rng)."""
        lines = [
            '<?xml version="1.0" ?>',
            f'<resource-agent name="{self.name}" shortdesc="{_escaped(self.short)}">',
            f"  <longdesc>{_escaped(self.long)}</longdesc>",
            "  <vendor-url></vendor-url>",
            "  <parameters>",
        ]
        for option in self.options:
            default = f' default="{_escaped(option.default)}"' if option.default else ""
            choices = "".join(f'<option value="{_escaped(choice)}"/>' for choice in option.choices)
            lines += [
                f'    <parameter name="{option.name}" unique="0" required="{int(option.required)}">',
                f'      <getopt mixed="{_escaped(option.usage)}"/>',
                f'      <content type="{option.kind}"{default}{f">{choices}</content>" if choices else "/>"}',
                f'      <shortdesc lang="en">{_escaped(option.text)}</shortdesc>',
                "    </parameter>",
            ]
        lines += ["  </parameters>", "  <actions>"]
        for action in self.actions:
            lines.append(
                f'    <action name="{action}"{" automatic=" + chr(34) + "0" + chr(34) if action == "on" else ""}/>'
            )
        return "\n".join([*lines, "  </actions>", "</resource-agent>"]) + "\n"


def _escaped(text):
    return text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;").replace('"', "&quot;")
