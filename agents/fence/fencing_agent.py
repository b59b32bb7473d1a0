"""What the fence agents of this directory share: their command line, standard input, metadata and exit codes.

They are called as those of fence-agents are: with options (`-o off -n 3`, `--action=off --plug 3`), or without any and then with
`name=value` lines on standard input, as a cluster does it. An agent says in a table which options and actions it has; from
this table come parser, `--help` and metadata.

Power is touched only when the whole call is understood. An unknown option, a word too many, two different actions: nothing is done.
On standard input a cluster hands on whatever its configuration has, so a name that is unknown there is told and passed over, but then
the action must be among the rest. Without an action it is `reboot`, as with fence-agents.

Exit codes: 0 done; 1 failed; of `status` 0 on, 2 off, 1 unknown.
"""

import os
import sys
import time

VERSION = "0.1.0"  # of quorate
ON, OFF, FAILED = 0, 2, 1
POWER = ("on", "off", "reboot")
_DONE = {"on": "Powered ON", "off": "Powered OFF", "reboot": "Rebooted"}
_TRUE, _FALSE = ("1", "yes", "on", "true"), ("0", "no", "off", "false", "")
_CLUSTERS_OWN = ("nodename", "nodeid", "crm_feature_set")  # what a cluster says to each agent
_OF_ALL_AGENTS = (  # times that fence-agents has everywhere, for agents that have no use for them
    "power_timeout",
    "shell_timeout",
    "login_timeout",
    "disable_timeout",
    "power_wait",
    "stonith_status_sleep",
    "retry_on",
)


class Failure(Exception):
    """One sentence for the user; none when the user has been told."""


class Misuse(Failure):
    """The call is not understood."""


class Option:
    """`name`: as in the cluster's configuration. `long`: its name on the command line where fence-agents has another one; both can be
    used in both places, with - or _. `kind`: string, integer, second, boolean, select (one of `choices`)."""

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
        """Raises Misuse for a value that is none of its kind."""
        if self.kind in ("integer", "second") and text:
            try:
                good = float(text) >= 0 and (self.kind == "second" or float(text).is_integer())
            except (ValueError, OverflowError):
                good = False
            if not good:
                raise Misuse(f"{self.name}={text} is no number{' of seconds' if self.kind == 'second' else ''}")
        if self.choices and text not in self.choices:
            raise Misuse(f"{self.name}={text}: it is one of {', '.join(self.choices)}")
        if self.is_flag and text.lower() not in _TRUE + _FALSE:
            raise Misuse(f"{self.name}={text}: it is true or false")


def _common(actions):
    return (
        Option("action", f"What to do: {', '.join(actions)}", default="reboot", required=True, short="o"),
        Option(
            "port", "The node, or its outlet, whose power is meant", required=True, short="n", long="plug", value="id"
        ),
    )


_GENERAL = (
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
    """`options`: the agent's own, beside those of all agents; the device's address is -a and --ip too.
    `actions`: what it can do, beside metadata and validate-all. `plugs_are_nodes`: without a plug the node's name counts."""

    def __init__(self, name, short, long, options, actions, plugs_are_nodes=False):
        self.name, self.short, self.long = name, short, long
        self.actions = (*actions, "metadata", "validate-all")
        self._plugs_are_nodes = plugs_are_nodes
        own = {option.name for option in options}
        self.options = (*_common(self.actions), *options, *(each for each in _GENERAL if each.name not in own))
        self._by_name = {name: option for option in self.options for name in (option.name, option.long)}
        self._by_short = {option.short: option for option in self.options if option.short}

    def from_words(self, words):
        """Options of a command line. Raises Misuse for whatever is not clear."""
        found, words = {}, list(words)
        while words:
            word = words.pop(0)
            if word == "--" and not words:
                break
            if word.startswith("--") and len(word) > 2:
                self._long(word, words, found)
            elif word.startswith("-") and not word.startswith("--") and len(word) > 1:
                self._short(word, words, found)
            else:
                raise Misuse(f"{word!r} is no option; options begin with -, as in --action=status")
        return found

    def _long(self, word, words, found):
        name, equals, value = word[2:].partition("=")
        option = self._named(name)
        if option is None:
            if not equals:
                self._value(word, words)
            self.say(f"--{name} has no effect on {self.name}")
        elif equals:
            self._take(option, value, found)
        else:
            self._take(option, "1" if option.is_flag else self._value(word, words), found)

    def _short(self, word, words, found):
        letters = word[1:]
        while letters:
            option, letters = self._by_short.get(letters[0]), letters[1:]
            if option is None:
                raise Misuse(f"there is no option -{word[len(word) - len(letters) - 1]}")
            if option.is_flag:
                self._take(option, "1", found)
            else:
                self._take(option, letters or self._value(f"-{option.short}", words), found)
                break

    def _named(self, given):
        """The option of that long name, or of which it is the beginning; None for one that only other agents use."""
        name = given.replace("-", "_")
        if name in self._by_name:
            return self._by_name[name]
        if name in _OF_ALL_AGENTS:
            return None
        known = [each for each in (*self._by_name, *_OF_ALL_AGENTS) if name and each.startswith(name)]
        options = {self._by_name.get(each) for each in known}
        if not options:
            raise Misuse(f"there is no option --{given}")
        if len(options) > 1:
            raise Misuse(f"--{given} may be {' or '.join('--' + each.replace('_', '-') for each in known)}")
        return options.pop()

    @staticmethod
    def _value(word, words):
        if not words:
            raise Misuse(f"{word} needs a value")
        return words.pop(0)

    @staticmethod
    def _take(option, value, found):
        if option.name == "action" and found.get("action", value) != value:
            raise Misuse(f"two actions are given, {found['action']} and {value}")
        if option.name == "port" and found.get("port", value) != value:
            raise Misuse(f"two plugs are given, {found['port']} and {value}")
        if option.name == "verbose":
            found["verbose_level"] = str(int(found.get("verbose_level") or 0) + 1)
        found[option.name] = value

    def from_lines(self, lines):
        """Options of standard input; of two lines with the same name the later counts."""
        found, unknown = {}, []
        for line in lines:
            line = line.strip()
            if not line or line.startswith("#"):
                continue
            name, equals, value = line.partition("=")
            name, value = name.strip().replace("-", "_"), value.strip()
            if len(value) > 1 and value[0] == value[-1] == '"':
                value = value[1:-1]
            if name == "option":  # as the oldest agents were told their action
                name = "action"
            if name in _CLUSTERS_OWN and name not in self._by_name:
                found[name] = value
            elif name in self._by_name and equals:
                found[self._by_name[name].name] = value
            elif name not in _OF_ALL_AGENTS:
                unknown.append(name if equals else line)
        if unknown and "action" not in found:
            raise Misuse(f"no action is given, and {unknown[0]!r} is not understood")
        if unknown:
            self.say(f"passed over, since it is no option: {', '.join(unknown)}")
        return found

    def run(self, act):
        """Read the call, do it by `act(action, given)`, and exit. `given` has a text for each option. `act` returns None, or the
        state for `status` (ON, OFF), or for `list` tuples of columns; it raises Failure."""
        self._quiet, self._level, self._file = False, 0, None
        try:
            code = self._run(act)
            sys.stdout.flush()
        except Misuse as failure:
            code = self._failed(f"{failure}. Nothing was done; see {self.name} --help")
        except Failure as failure:
            code = self._failed(str(failure))
        except BrokenPipeError:
            os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
            code = FAILED
        sys.exit(code)

    def _failed(self, text):
        if text:
            self.say(text)
        return FAILED

    def _run(self, act):
        words = sys.argv[1:]
        if words:
            self._quiet = any(word in ("-q", "--quiet") for word in words)
            said = self.from_words(words)
        else:
            if sys.stdin.isatty():
                print("Options are read as name=value lines from standard input; --help lists them.", file=sys.stderr)
            said = self.from_lines(sys.stdin)
        given = {option.name: said.get(option.name) or option.default for option in self.options}
        if self._plugs_are_nodes:
            given["port"] = given["port"] or said.get("nodename", "")
        for name in ("help", "version"):
            if given[name].lower() in _TRUE:
                sys.stdout.write(self.help() if name == "help" else f"{VERSION}\n")
                return 0
        action = said.get("action", "reboot").strip().lower()
        action = {"meta-data": "metadata", "manpage": "metadata"}.get(action, action)
        if action == "metadata":
            sys.stdout.write(self.metadata())
            return 0
        if action not in self.actions:
            raise Misuse(f"unsupported action {action or '(none)'}; there are {', '.join(self.actions)}")
        self._listen(given)
        for option in self.options:
            option.check(given[option.name])
        return self._act(act, action, given)

    def _listen(self, given):
        self._quiet = given["quiet"].lower() in _TRUE
        verbose = given["verbose"].lower() in _TRUE
        self._level = int(given["verbose_level"]) if given["verbose_level"].isdecimal() else int(verbose)
        if given["debug"]:
            try:
                self._file = open(
                    given["debug"], "a", encoding="utf-8", opener=lambda path, flags: os.open(path, flags, 0o640)
                )
            except OSError as error:
                raise Failure(f"debug={given['debug']} cannot be written: {error.strerror}") from None

    def _act(self, act, action, given):
        for option in self.options:
            needed = option.required and (option.name != "port" or action in (*POWER, "status"))
            if needed and not given[option.name]:
                raise Failure(f"{option.name}= is missing: {option.text}")
        self.note(f"{action} {given['port']}".strip())
        if action in ("off", "reboot") and float(given["delay"]) > 0:
            self.note(f"waiting {given['delay']} s")
            time.sleep(float(given["delay"]))
        answer = act(action, given)
        if action == "status":
            print(f"Status: {'ON' if answer == ON else 'OFF'}")
            return answer
        if action.startswith("list"):
            for columns in answer:
                print(given["separator"].join(columns))
        elif action in POWER:
            print(f"Success: {_DONE[action]}")
        return 0

    _quiet, _level, _file = False, 0, None

    def say(self, text):
        """For the user, in one line."""
        text = " ".join(str(text).split())
        if not self._quiet:
            print(f"{self.name}: {text}", file=sys.stderr)
        self._record(text)

    def note(self, text):
        """For who asked to be told more."""
        if self._level:
            print(f"{self.name}: {text}", file=sys.stderr)
        self._record(text)

    def _record(self, text):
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
        """Valid by the schema of fence-agents (metadata.rng)."""
        lines = [
            '<?xml version="1.0" ?>',
            f'<resource-agent name="{self.name}" shortdesc="{_escaped(self.short)}">',
            f"  <longdesc>{_escaped(self.long)}</longdesc>",
            "  <vendor-url></vendor-url>",
            "  <parameters>",
        ]
        for option in self.options:
            default = f' default="{_escaped(option.default)}"' if option.default else ""
            choices = "".join(f'<option value="{_escaped(each)}"/>' for each in option.choices)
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
