"""Resolve an agent's name to a program path or a systemd unit, and list the environment variables that users must not
set for it.

This is the only place where such a name is resolved. A name has a class, a provider (ocf only) and a type. It is
untrusted: it may come from a configuration that an outsider supplied, or from an unprivileged user. So a type is a
plain name, never a path, and is looked up only in the agent directories. The directories of fence agents also hold
other programs of root, so only `fence_*` counts there. Only root can write to these directories, so symbolic links in
them are followed. An init script may also be named by the path to which its link there points.

The caller does the disk access. Source: OCF resource agent API 1.1; FenceAgentAPI.md of the fence-agents project;
systemd.unit(5).
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from quorate.model.sentences import say
from quorate.model.text.patterns import lazy_pattern
from quorate.model.words import LocalizedError

OCF_ROOT = "/usr/lib/ocf"
INIT_DIRECTORY = "/etc/init.d"
# Heartbeat-style fence agents. They are recognized by name, and never run.
PLUGIN_DIRECTORY = "/usr/lib/stonith/plugins"
NAME_CHARACTERS_MAX = 200  # The kernel allows 255, and systemd adds a suffix.
NOT_FENCE_AGENTS = frozenset(
    {"fence_ack_manual", "fence_check", "fence_kdump_send", "fence_node", "fence_tool", "fence_virtd"}
)
_NAME_PATTERN = lazy_pattern(r"[A-Za-z0-9_][A-Za-z0-9_.@+-]*")
_FENCE_NAME_PATTERN = lazy_pattern(r"fence_[A-Za-z0-9_.+-]+")
_UNIT_NAME_PATTERN = lazy_pattern(r"[A-Za-z0-9:_\\@-][A-Za-z0-9:_.\\@-]*")


class NoSuchAgent(LocalizedError):
    """An agent is not installed on this machine. The message says where it was searched for."""


class AgentDirectories(msgspec.Struct, frozen=True, kw_only=True):
    """The directories that hold a machine's agents, in search order. Each `ocf` directory has a subdirectory per
    provider.
    """

    ocf: tuple[str, ...]
    fence: tuple[str, ...]
    lsb: str = INIT_DIRECTORY


def is_valid_name(agent_class: str, name: str) -> bool:
    """Return whether this is a valid name for an agent of this class, or for a provider. The class `service` is an init
    script or a unit.
    """
    if len(name) > NAME_CHARACTERS_MAX:
        return False
    match agent_class:
        case "stonith":
            return _FENCE_NAME_PATTERN.fullmatch(name) is not None and name not in NOT_FENCE_AGENTS
        case "systemd":
            return _UNIT_NAME_PATTERN.fullmatch(name) is not None
        case "service":
            return is_valid_name("lsb", name) or is_valid_name("systemd", name)
    return _NAME_PATTERN.fullmatch(name) is not None


def is_script_path(agent_class: str, name: str) -> bool:
    """Return whether this names an init script by an absolute path, as Pacemaker allows."""
    root, *parts = name.split("/")
    is_path = not root and 0 < len(name) <= NAME_CHARACTERS_MAX and all(is_valid_name("lsb", part) for part in parts)
    return agent_class in ("lsb", "service") and is_path


def find_script(
    directories: AgentDirectories, path: str, is_program: Callable[[str], bool], read_link: Callable[[str], str]
) -> str:
    """Return a path that `is_script_path` accepts, if root has made it an init script. Raises NoSuchAgent.

    The link's text is compared, because another user could change the file to which a different path leads.
    """
    link = f"{directories.lsb}/{path.rpartition('/')[2]}"
    try:
        is_linked = path == link or read_link(link) == path
    except OSError:
        is_linked = False
    if not (is_linked and is_program(path)):
        raise NoSuchAgent(say("reasons.script-not-linked", path=path, link=link))
    return path


def search_path(directories: AgentDirectories, agent_class: str, provider: str | None = None) -> tuple[str, ...]:
    """Return the directories to search for agents of this class and, for ocf, of this provider.

    Return () if the provider's name is invalid or the class has no programs.
    """
    match agent_class:
        case "ocf" if provider is not None and is_valid_name("ocf", provider):
            return tuple(f"{directory}/{provider}" for directory in directories.ocf)
        case "stonith":
            return directories.fence
        case "lsb" | "service":
            return (directories.lsb,)
    return ()


def find_program(
    directories: AgentDirectories, agent_class: str, provider: str | None, name: str, is_program: Callable[[str], bool]
) -> str:
    """Return the path of an agent's program. `is_program` checks whether a program exists at a path. Raises
    NoSuchAgent.
    """
    full_name = f"ocf:{provider}:{name}" if agent_class == "ocf" else f"{agent_class}:{name}"
    candidates = search_path(directories, agent_class, provider)
    if not is_valid_name(agent_class, name) or not candidates:
        message_key = "reasons.no-fence-agents-name" if agent_class == "stonith" else "reasons.no-agents-name"
        raise NoSuchAgent(say(message_key, agent=full_name[:NAME_CHARACTERS_MAX]))
    if (
        program_path := next((path for directory in candidates if is_program(path := f"{directory}/{name}")), None)
    ) is not None:
        return program_path
    file = f"{provider}/{name}" if agent_class == "ocf" else name
    raise NoSuchAgent(
        say(
            "reasons.agent-not-found",
            agent=full_name,
            file=file,
            folders=directories.ocf if agent_class == "ocf" else candidates,
        )
    )


def plugin_path(name: str) -> str | None:
    """Return the path that a Heartbeat-style fence agent such as external/ssh would have, or None if the name is
    invalid.
    """
    parts = name.split("/")
    return (
        f"{PLUGIN_DIRECTORY}/{name}" if len(parts) <= 2 and all(is_valid_name("ocf", part) for part in parts) else None
    )


# The names and locations of systemd unit files, for units that are resources.

UNIT_DIRECTORIES = (  # From systemd.unit(5), "Unit File Load Path". The first file with a given name wins.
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
SERVICE_SUFFIX = ".service"
# The names of the drop-in that each stack gives a unit while it runs it.
OVERRIDE_NAME, PACEMAKER_OVERRIDE_NAME = "50-quorate.conf", "50-pacemaker.conf"
UNIT_SUFFIXES = (
    SERVICE_SUFFIX,
    ".socket",
    ".mount",
    ".timer",
    ".path",
    ".target",
    ".device",
    ".swap",
    ".slice",
    ".automount",
)
# The unit types that are commonly run as resources.
COMMON_UNIT_SUFFIXES = (SERVICE_SUFFIX, ".socket", ".mount", ".timer", ".path")


def unit_name(agent: str) -> str:
    """Return the systemd unit for an agent name. For example, `nginx` is nginx.service."""
    return agent if agent.endswith(UNIT_SUFFIXES) else f"{agent}{SERVICE_SUFFIX}"


def unit_file_names(agent: str) -> tuple[str, ...]:
    """Return the names of the files that can define a unit. An instance can be defined by its template."""
    name = unit_name(agent)
    stem, at_sign, rest = name.partition("@")
    return (name, f"{stem}@.{rest.rpartition('.')[2]}") if at_sign else (name,)


# Environment variables that must never be taken from the configuration, for example from an alert's parameters. Such
# variables decide which code runs before a program's first line: libraries that the dynamic loader preloads, files that
# a shell or interpreter reads first, and the search paths for modules and programs. Setting one gives full control of
# the program. A name with one of the cluster's own prefixes (OCF_RESKEY_, CRM_alert_) cannot be among them.
#
# Sources: glibc's list for set-user-ID programs (sysdeps/generic/unsecvars.h), without TMPDIR, TZDIR and the resolver
# variables, which select no code; sudo's list of variables to remove (env_reset, env_delete); the manuals of the
# interpreters.

_UNSAFE_PREFIXES = (
    "LD_",
    "GLIBC_TUNABLES",
    "MALLOC_",  # These three configure the loader and the C library.
    "BASH_FUNC_",  # An exported bash function, which can shadow any program.
    "PYTHON",
    "PERL5",
    "RUBYLIB",
    "RUBYOPT",
    "LUA_INIT",
    "LUA_PATH",
    "LUA_CPATH",
)
_UNSAFE_NAMES = frozenset(
    {
        "GCONV_PATH",
        "GETCONF_DIR",
        "LOCPATH",
        "NLSPATH",  # The C library loads character sets, and takes format strings from message catalogues.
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
        "PATH",  # This decides which program a name refers to.
        "HOME",  # Python, Ruby and others load modules from there.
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
        "OPENSSL_MODULES",  # libssl loads the files that these three name.
    }
)


def is_unsafe_variable(name: str) -> bool:
    """Return whether an environment variable can select code to run, so that a user's text must not set it."""
    return name in _UNSAFE_NAMES or name.startswith(_UNSAFE_PREFIXES)
