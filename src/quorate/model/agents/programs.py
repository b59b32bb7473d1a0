"""The program of an agent: the one place where its name becomes a path or a systemd unit, and the variables that it must not be given.

A name has a class, a provider (of ocf only) and a type. It may come from anybody: from a configuration that a stranger has sent, or from a
user who may do nothing. So a type is one plain name, never a path, and it counts only in the agents' own folders. In the folders where
fence agents are, root has other programs too: there only `fence_*` counts. Who may write into these folders is root of the machine, so a
link in them is followed.

The caller looks at the disk. Source: OCF resource agent API 1.1; FenceAgentAPI.md of the fence-agents project; systemd.unit(5).
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import say
from quorate.model.words import SaidError

OCF_ROOT = "/usr/lib/ocf"
INIT_DIRECTORY = "/etc/init.d"
PLUGIN_DIRECTORY = "/usr/lib/stonith/plugins"  # fence agents of Heartbeat's kind: known by their names, never run
NAME_CHARACTERS_MAX = 200  # the kernel allows 255; systemd adds a suffix
NOT_FENCE_AGENTS = frozenset(
    {"fence_ack_manual", "fence_check", "fence_kdump_send", "fence_node", "fence_tool", "fence_virtd"}
)
_name = lazy_pattern(r"[A-Za-z0-9_][A-Za-z0-9_.@+-]*")
_fence_name = lazy_pattern(r"fence_[A-Za-z0-9_.+-]+")
_unit_name = lazy_pattern(r"[A-Za-z0-9:_\\@-][A-Za-z0-9:_.\\@-]*")


class NoSuchAgent(SaidError):
    """An agent that is not on this machine; the message says where it was looked for."""


class Folders(msgspec.Struct, frozen=True, kw_only=True):
    """Where the agents of a machine are, the first place first. Each one of `ocf` has a folder for each provider."""

    ocf: tuple[str, ...]
    fence: tuple[str, ...]
    lsb: str = INIT_DIRECTORY


def is_name(agent_class: str, name: str) -> bool:
    """Whether an agent of this class, or a provider, can be called so. `service` is an init script or a unit."""
    if len(name) > NAME_CHARACTERS_MAX:
        return False
    match agent_class:
        case "stonith":
            return _fence_name.fullmatch(name) is not None and name not in NOT_FENCE_AGENTS
        case "systemd":
            return _unit_name.fullmatch(name) is not None
        case "service":
            return is_name("lsb", name) or is_name("systemd", name)
    return _name.fullmatch(name) is not None


def folders_of(folders: Folders, agent_class: str, provider: str | None = None) -> tuple[str, ...]:
    """Where agents of this class are, those of ocf of one provider. Nowhere: the provider cannot be one, or the class has no programs."""
    match agent_class:
        case "ocf" if provider is not None and is_name("ocf", provider):
            return tuple(f"{each}/{provider}" for each in folders.ocf)
        case "stonith":
            return folders.fence
        case "lsb" | "service":
            return (folders.lsb,)
    return ()


def program(
    folders: Folders, agent_class: str, provider: str | None, name: str, is_there: Callable[[str], bool]
) -> str:
    """The path. `is_there`: whether a path is that of a program. Raises NoSuchAgent."""
    called = f"ocf:{provider}:{name}" if agent_class == "ocf" else f"{agent_class}:{name}"
    places = folders_of(folders, agent_class, provider)
    if not is_name(agent_class, name) or not places:
        wrong = "reasons.no-fence-agents-name" if agent_class == "stonith" else "reasons.no-agents-name"
        raise NoSuchAgent(say(wrong, agent=called[:NAME_CHARACTERS_MAX]))
    if (found := next((path for each in places if is_there(path := f"{each}/{name}")), None)) is not None:
        return found
    file = f"{provider}/{name}" if agent_class == "ocf" else name
    raise NoSuchAgent(
        say("reasons.agent-not-found", agent=called, file=file, folders=folders.ocf if agent_class == "ocf" else places)
    )


def plugin(name: str) -> str | None:
    """Where a fence agent of Heartbeat's kind would be, such as external/ssh. None: no such agent can be called so."""
    parts = name.split("/")
    return f"{PLUGIN_DIRECTORY}/{name}" if len(parts) <= 2 and all(is_name("ocf", part) for part in parts) else None


# Names and places of systemd's unit files, for units that are resources.

UNIT_DIRECTORIES = (  # systemd.unit(5), "Unit File Load Path": the first file of a name counts
    "/etc/systemd/system.control",
    "/run/systemd/system.control",
    "/run/systemd/transient",
    "/run/systemd/generator.early",
    "/etc/systemd/system",
    "/run/systemd/system",
    "/run/systemd/generator",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
    "/run/systemd/generator.late",
)
SERVICE = ".service"
SUFFIXES = (SERVICE, ".socket", ".mount", ".timer", ".path", ".target", ".device", ".swap", ".slice", ".automount")
LISTED_UNITS = (SERVICE, ".socket", ".mount", ".timer", ".path")  # those that people run as resources


def unit_name(agent: str) -> str:
    """The name of the systemd unit that an agent's name stands for. `nginx` is nginx.service."""
    return agent if agent.endswith(SUFFIXES) else f"{agent}{SERVICE}"


def unit_file_names(agent: str) -> tuple[str, ...]:
    """The names of the files that describe a unit: a template's counts for its instances."""
    name = unit_name(agent)
    stem, at, rest = name.partition("@")
    return (name, f"{stem}@.{rest.rpartition('.')[2]}") if at else (name,)


# Variables of a program's environment that nobody may name who only writes values into the configuration.
# They decide which code runs before a program's own first line: libraries that the dynamic loader takes along, files that a shell or an
# interpreter reads first, the places where it looks for modules and programs. Whoever sets one needs no other right. What has a prefix of
# the cluster's own (OCF_RESKEY_, CRM_alert_) cannot be one of them.
# Sources: glibc's list for set-user-ID programs (sysdeps/generic/unsecvars.h), without TMPDIR, TZDIR and where names are looked up, which
# choose no code; sudo's list of what it removes (env_reset, env_delete); the manuals of the interpreters.

_BEGINNINGS = (
    "LD_",
    "GLIBC_TUNABLES",
    "MALLOC_",  # the loader, and what it hands to the C library
    "BASH_FUNC_",  # a function of bash, which may have the name of any program
    "PYTHON",
    "PERL5",
    "RUBYLIB",
    "RUBYOPT",
    "LUA_INIT",
    "LUA_PATH",
    "LUA_CPATH",
)
_NAMES = frozenset(
    {
        "GCONV_PATH",
        "GETCONF_DIR",
        "LOCPATH",
        "NLSPATH",  # the C library loads character sets, and takes formats from catalogues
        "BASH_ENV",
        "ENV",
        "ZDOTDIR",
        "BASHOPTS",
        "SHELLOPTS",
        "PS4",
        "IFS",
        "CDPATH",
        "GLOBIGNORE",
        "FPATH",
        "PATH",  # which program a name means
        "HOME",  # Python, Ruby and others load modules from there
        "PERLLIB",
        "PERLIO",
        "PERLIO_DEBUG",
        "GEM_HOME",
        "GEM_PATH",
        "NODE_OPTIONS",
        "NODE_PATH",
        "PHPRC",
        "PHP_INI_SCAN_DIR",
        "CLASSPATH",
        "JAVA_TOOL_OPTIONS",
        "JDK_JAVA_OPTIONS",
        "_JAVA_OPTIONS",
        "TCLLIBPATH",
        "AWKPATH",
        "AWKLIBPATH",
        "OPENSSL_CONF",
        "OPENSSL_ENGINES",
        "OPENSSL_MODULES",  # libssl loads what they name
    }
)


def chooses_code(name: str) -> bool:
    """Whether a variable of this name must not come from a user's text."""
    return name in _NAMES or name.startswith(_BEGINNINGS)
