"""How systemd starts a service, and the command with which its program would only test the same configuration."""

from __future__ import annotations

import errno
import getopt
import glob
import os
import pwd
import re
import shutil
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Any

import msgspec

from quorate.base.checks.programs import DEFAULT_PATH
from quorate.host.agents.systemd_bus import SERVICE_INTERFACE
from quorate.host.agents.unit_queries import SystemdUnit
from quorate.model.sentences import say
from quorate.model.words import LocalizedError

from .paths import FILE_BYTES_MAX
from .regular_files import read_small_file

# By program: the options that make it only test, those of its own that it keeps, and what it reads by default.
_PROGRAM_TESTS = {
    "haproxy": (("-c",), ("-f", "-C", "-L"), ()),
    "nginx": (("-t", "-q"), ("-c", "-g", "-p"), ("/etc/nginx/nginx.conf",)),
    "php-fpm": (
        ("-t",),
        ("-y", "--fpm-config", "-c", "--php-ini", "-p", "--prefix", "-d", "--define"),
        ("/etc/php-fpm.conf", "/etc/php.ini"),
    ),
    **dict.fromkeys(
        ("apachectl", "apache2ctl", "httpd"),
        (
            ("-t",),
            ("-f", "-d", "-D"),
            ("/etc/apache2/envvars", "/etc/apache2/apache2.conf", "/etc/httpd/conf/httpd.conf"),
        ),
    ),
}
_KEPT_FLAGS = {"php-fpm": ("-R", "--allow-to-run-as-root", "-n", "--no-php-ini")}  # These take no value.
_BIND_OPTIONS = "46A:c:Cd:D:E:fFgL:M:m:n:N:p:sS:t:T:U:u:vVx:X:"
_BIND_FAILURE = re.compile(r" failed: (.*)")


class UnitCommand(msgspec.Struct, frozen=True, kw_only=True):
    """How systemd starts a service."""

    argv: tuple[str, ...] = ()  # with its variables replaced
    user: str = ""  # "" for root
    environment: dict[str, str] = {}


async def query_command(unit: SystemdUnit) -> UnitCommand:
    """Raises LocalizedError or SystemdError."""
    await unit.query_state()
    keys = ("ExecStart", "User", "Environment", "EnvironmentFiles")
    return resolve_command({key: await unit.query_property(SERVICE_INTERFACE, key) for key in keys})


def resolve_command(properties: Mapping[str, Any]) -> UnitCommand:
    """Return the command that a service's properties describe. Raises LocalizedError."""
    starts, user = properties.get("ExecStart", ()), properties.get("User", "")
    environment = dict(assignment.partition("=")[::2] for assignment in properties.get("Environment", ()))
    for pattern, _ in properties.get("EnvironmentFiles", ()):
        for path in filter(os.path.exists, sorted(glob.glob(pattern))):
            environment |= _load_environment(path)
    argv = (starts[0][0], *expand_arguments(starts[0][1][1:], environment)) if starts else ()
    return UnitCommand(argv=argv, user="" if _is_root(user) else user, environment=environment)


def build_program_test(argv: Sequence[str]) -> tuple[str, ...] | None:
    """Return the command that tests what this command would read, if the program is known."""
    if options_of_bind := _find_bind_options(argv):
        return build_bind_test(options_of_bind.get("-c", ""), options_of_bind.get("-t", ""))
    if not argv or (known := _PROGRAM_TESTS.get(program_name(argv[0]))) is None:
        return None
    test_options, kept_options, _ = known
    words = [part for word in argv for part in (word.split("=", 1) if word.startswith("--") else (word,))]
    flags = (word for word in words if word in _KEPT_FLAGS.get(program_name(argv[0]), ()))
    options = (word for pair in pairwise(words) if pair[0] in kept_options for word in pair)
    return (argv[0], *test_options, *flags, *options)


def find_test_user(command: UnitCommand) -> str:
    """Return the user who reads the configuration, or "" for root. BIND gives up root first, and may write its zones."""
    user = _find_bind_options(command.argv).get("-u", command.user)
    return "" if _is_root(user) else user


def _find_bind_options(argv: Sequence[str]) -> dict[str, str]:
    """Return the options of BIND, always with `-c`. Return none for another program, or if they are not understood."""
    if not argv or program_name(argv[0]) != "named":
        return {}
    try:
        return {"-c": "", **dict(getopt.getopt(list(argv[1:]), _BIND_OPTIONS)[0])}
    except getopt.GetoptError:
        return {}


def build_bind_test(file: str, root_directory: str) -> tuple[str, ...] | None:
    """Return the command that loads BIND's configuration and zones. Only root could do so in a chroot, so that has none."""
    program = shutil.which("named-checkconf") or shutil.which("named-checkconf", path=DEFAULT_PATH)
    if not program or root_directory.strip("/"):
        return None
    return (program, "-z", file or ("/etc/bind/named.conf" if os.path.isdir("/etc/bind") else "/etc/named.conf"))


def lacks_only_zone_files(argv: Sequence[str], text: str) -> bool:
    """Return whether BIND's test has failed only for missing files. Their names are often relative, and show no disk."""
    return program_name(argv[0]) == "named-checkconf" and set(_BIND_FAILURE.findall(text)) == {"file not found"}


def program_name(path: str) -> str:
    """Return the name without the version that Debian appends, as in `php-fpm8.2`."""
    return os.path.basename(path).rstrip("0123456789.")


def list_tested_files(argv: Sequence[str]) -> tuple[str, ...]:
    """Return the configuration files that a test names, or reads by default."""
    default_files = _PROGRAM_TESTS.get(program_name(argv[0]), ((), (), ()))[2]
    return (*(word for word in argv[1:] if word.startswith("/")), *filter(os.path.exists, default_files))


def _is_root(user: str) -> bool:
    try:
        return (int(user) if user.isdecimal() else pwd.getpwnam(user or "root").pw_uid) == 0
    except KeyError:  # The sandbox reports an unknown user.
        return False


def expand_arguments(words: Sequence[str], environment: Mapping[str, str]) -> Iterator[str]:
    """Replace variables as systemd.service(5) says: `$NAME` becomes words, and `${NAME}` stays within its word."""
    for word in words:
        if re.fullmatch(r"\$\w+", word):
            yield from (part.strip("'\"") for part in environment.get(word[1:], "").split())
        else:
            yield re.sub(r"\$\{(\w+)\}", lambda match: environment.get(match[1], ""), word)


def _load_environment(path: str) -> dict[str, str]:
    try:
        data = b"" if os.path.realpath(path) == os.devnull else read_small_file(path, FILE_BYTES_MAX)
        if data is None:
            raise OSError(errno.EFBIG, os.strerror(errno.EFBIG))
    except OSError as error:
        raise LocalizedError(say("files.io-error", path=path, error=str(error.strerror))) from None
    text = data.decode(errors="replace")
    matches = re.finditer(r"""^[ \t]*(\w+)[ \t]*=[ \t]*(["']?)(.*?)\2[ \t]*$""", text.replace("\\\n", ""), re.MULTILINE)
    return {match[1]: match[3] for match in matches}
