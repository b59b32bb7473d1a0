"""Finds all that a service reads: what its units, parameters and processes name, and what its program finds by itself."""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import pairwise

from quorate.core.readiness.runtime_paths import is_created_at_runtime
from quorate.model.readiness import Candidate

from . import network, packages, sandboxed_tests, trees
from .loaded import is_program
from .paths import (
    SearchLimits,
    ServicePathFinder,
    configuration_text,
    file_type,
    has_configuration_name,
    is_below,
    is_shared_directory,
    is_unused_name,
    list_matches,
    read_text_file,
)
from .running_code import list_libraries
from .unit_commands import program_name
from .units import Unit

_APACHE_FILES = ("/etc/apache2/envvars", "/etc/apache2/apache2.conf", "/etc/httpd/conf/httpd.conf")
_MYSQL_FILES = ("/etc/mysql/my.cnf", "/etc/my.cnf", "/var/lib/mysql")
# The programs that read only these files, those in their arguments, and what all of them name. For any other program,
# the files beside its configuration count too.
_MAIN_FILES = {
    "nginx": ("/etc/nginx/nginx.conf",),
    "named": ("/etc/bind/named.conf", "/etc/named.conf", "/etc/bind/rndc.key"),
    **dict.fromkeys(("apachectl", "apache2ctl", "apache", "httpd"), _APACHE_FILES),
    **dict.fromkeys(("mariadbd", "mysqld", "mysqld_safe"), _MYSQL_FILES),
    **dict.fromkeys(("haproxy", "redis-server", "mosquitto"), ()),
}
_CONFIGURATION_NAME = re.compile(r".*\.(?:conf|cf|cnf|cfg|ini|env|ya?ml|json|toml|xml|properties)|env\w*")
_DROP_IN_DIRECTORY = re.compile(r".*(?:\.d|-enabled)")
# Many packages put a file into these directories of /etc, for other programs to read.
_FOREIGN_DIRECTORY = re.compile(
    r"/etc/(?:.*\.d|cron\.\w+|apt|dpkg|logcheck|network\w*|NetworkManager|ppp|resolvconf|ufw|security|X11|xdg|init|sv|runit)"
)
_GENERAL_PROGRAM = re.compile(
    r"(?:ba|da|k|z)?sh|env|true|sleep|java|node|perl|php|python|ruby|systemctl|su|runuser|start-stop-daemon|kill"
)
_WORKING_DIRECTORY = re.compile(r"/var/(?:lib|spool|log|cache)/(?!dpkg$|systemd$|misc$)[^/]+")
_SYSTEM_LIBRARY = re.compile(r"(?:/usr)?/lib(?:64)?(?:/\w+-linux-\w+)?/[^/]+")  # `running_code` covers these.
_FILES_BY_LIBRARY = {"libwrap": ("/etc/hosts.allow", "/etc/hosts.deny")}  # Source: hosts_access(5)
_QUOTED_CONFIGURATION = re.compile(r"""["'](/etc/[\w./@+-]+)["']""")
_SEARCHED_SOURCES_MAX = 200  # per tree
_SCRIPT_SUFFIXES = (".php", ".inc", ".py", ".wsgi", ".rb", ".pl", ".cgi", ".lua", ".sh", ".js", ".env")
# PHP has the place of its settings and enabled extensions compiled in. Debian has one for each version and server.
_PHP_PROGRAM = re.compile(r"(libphp|php-fpm|php-cgi|php)(\d+\.\d+)?(?:\.so)?")
_PHP_SERVERS = {"libphp": "apache2", "php-fpm": "fpm", "php-cgi": "cgi", "php": "cli"}
_PHP_PLACES = (
    ("/etc/php/{version}/{server}/php.ini", "/etc/php/{version}/{server}/conf.d"),
    ("/etc/php.ini", "/etc/php.d"),
)
_PID = re.compile(r"\s*(\d{1,10})\b")


def follow_service(candidate: Candidate, units: Sequence[Unit], pids: Collection[int]) -> ServicePathFinder:
    """Return the paths that a service names. Raises LocalizedError."""
    finder = ServicePathFinder()
    for unit in units:
        finder.add_variables(unit.command.environment)
        for path in unit.files:
            finder.add(path, unit.name, is_optional=True, is_searched=False)
        for path, is_optional in unit.list_paths():
            if "*" in path or (path.startswith("/") and not is_optional):
                finder.follow_parameters({unit.name: path})
            elif path.startswith("/"):
                finder.add(os.path.normpath(path), unit.name, is_optional=True)
        words = (word for command in unit.list_commands() for word in command)
        finder.follow_parameters({unit.name: " ".join((*words, *unit.command.environment.values()))})
    finder.follow_parameters(
        {**candidate.all_parameters, **network.process_command_lines(pids)},
        sandboxed_tests.default_service_files(candidate),
    )
    if candidate.standard == "lsb" and candidate.program:
        finder.follow_parameters({}, (candidate.program,))
    return finder


def list_pids(finder: ServicePathFinder, known_pids: Iterable[int]) -> set[int]:
    """Return the processes of a running service, with those of its PID files."""
    texts = (read_text_file(path) or "" for path in finder.paths if path.endswith(".pid"))
    return network.with_descendants({*known_pids, *(int(match[1]) for match in map(_PID.match, texts) if match)})


def add_unnamed_paths(
    finder: ServicePathFinder, units: Sequence[Unit], pids: Collection[int], skipped_paths: Collection[str]
) -> tuple[str, ...]:
    """Add what the service reads without naming it, and return its directories of code and pages.

    `skipped_paths` are the cluster's disks and links. Raises LocalizedError or NotChecked.
    """
    first_paths = [
        path
        for path, origin in finder.paths.items()
        if origin.depth == 0 or (origin.depth <= 2 and is_program(path) and is_program(origin.named_by))
    ]
    known_programs = [path for path in first_paths if program_name(path) in _MAIN_FILES and is_program(path)]
    has_own_file = (
        _names_configuration(units[0].command.argv)
        if units
        else any(path in finder.texts and not is_program(path) for path in first_paths)
    )
    for program in () if has_own_file else known_programs:
        finder.follow_parameters({program: " ".join(filter(os.path.lexists, _MAIN_FILES[program_name(program)]))})
    own_files = [path for path in first_paths if is_program(path) and not _is_general(path)]
    package_paths = packages.list_package_paths([*own_files, *(path for unit in units for path in unit.files[:1])])
    for path in filter(_WORKING_DIRECTORY.fullmatch, package_paths):
        finder.add(path, path, is_optional=True, is_searched=False)
    _add_php_settings(finder)
    if not known_programs or len(units) > 1:
        _add_surroundings(finder, units, first_paths, package_paths)
    for pid in sorted(pids):
        for library in list_libraries(pid):
            if not _SYSTEM_LIBRARY.fullmatch(library) and os.path.exists(library):
                finder.add(library, network.executable_of(pid), is_searched=False)
            for path in _FILES_BY_LIBRARY.get(os.path.basename(library).partition(".")[0], ()):
                finder.add(path, library, is_optional=True)
    code_directories = {_code_directory(path): path for path in first_paths if file_type(path) == "file"}
    for directory, path in code_directories.items():
        if trees.is_tree(directory, skipped_paths) and not is_below(directory, ("/usr/share",)):
            finder.add(directory, path)
    directories = [path for path in finder.paths if trees.is_tree(path, skipped_paths)]
    for directory in directories:
        if finder.paths[directory].depth == 0 or directory in code_directories:
            sources = _list_sources(directory, skipped_paths)
            _add_quoted_paths(finder, finder.limits.take(sources, _SEARCHED_SOURCES_MAX, directory))
    for directory in _outermost(directories):  # The pages of a web server may quote any path, so only scripts count.
        _add_quoted_paths(finder, list_scripts(directory, skipped_paths, finder.limits))
    return _outermost(directories)


def forget_created_paths(
    finder: ServicePathFinder, directories: Collection[str], skipped_paths: Collection[str]
) -> None:
    """Drop the directories that a start creates, and all in them but the programs and settings that somebody put there."""
    for path in [path for path in finder.paths if is_below(path, directories)]:
        if file_type(path) == "file":
            is_installed = (is_program(path) or has_configuration_name(path)) and not is_created_at_runtime(
                path, "file"
            )
        else:
            is_installed = trees.is_tree(path, skipped_paths) and any(_list_sources(path, skipped_paths))
        if not is_installed:
            finder.forget(path)


def _outermost(directories: Sequence[str]) -> tuple[str, ...]:
    """Return the directories that are not within another. /var/www counts only if no site in it is named."""
    path_by_target = {os.path.realpath(path): path for path in reversed(directories)}
    if any(path.startswith("/var/www/") for path in directories):
        path_by_target.pop("/var/www", None)
    return tuple(
        path
        for target, path in path_by_target.items()
        if not any(target.startswith(f"{other}/") for other in path_by_target)
    )


def _names_configuration(argv: Sequence[str]) -> bool:
    """Return whether a command replaces the file that its program reads by default."""
    return any(word.startswith("--defaults-file=") for word in argv) or any(
        option in ("-c", "-f") and os.path.isfile(value) for option, value in pairwise(argv)
    )


def _code_directory(path: str) -> str:
    directory = os.path.dirname(path)
    return os.path.dirname(directory) if os.path.basename(directory) in ("bin", "sbin") else directory


def _add_surroundings(
    finder: ServicePathFinder, units: Sequence[Unit], first_paths: Sequence[str], package_paths: Sequence[str]
) -> None:
    """Add the configuration beside the files that the service names first, or else that of its packages."""
    directories = [os.path.dirname(path) for path in first_paths if file_type(path) == "file"]
    if not (directories := list(filter(_is_own_directory, directories))):
        names = (unit.name.rpartition(".")[0].partition("@")[0] for unit in units)
        directories = list(filter(_is_own_directory, (f"/etc/{name}" for name in names)))
    for path in () if directories else (path for path in package_paths if os.path.dirname(path) == "/etc"):
        if _is_own_directory(path):
            directories.append(path)
        elif file_type(path) == "file":
            finder.add(path, path, is_optional=True)
    for directory in dict.fromkeys(directories):
        if not any(path.startswith(f"{directory}/") for files in _MAIN_FILES.values() for path in files):
            _add_neighbours(finder, directory)


def _is_general(program: str) -> bool:
    return _GENERAL_PROGRAM.fullmatch(program_name(program)) is not None


def _is_own_directory(path: str) -> bool:
    is_foreign = is_shared_directory(path) or _FOREIGN_DIRECTORY.fullmatch("/".join(path.split("/")[:3]))
    return path.startswith("/etc/") and not is_foreign and os.path.isdir(path)


def _add_neighbours(finder: ServicePathFinder, directory: str) -> None:
    """Add the configuration files in a directory. If no package has made it, any file may be one."""
    is_packaged = bool(packages.owning_packages(("/".join(directory.split("/")[:3]),)))
    for name in sorted(os.listdir(directory)):
        path = os.path.join(directory, name)
        if is_unused_name(name):
            continue
        if os.path.isdir(path):
            if _DROP_IN_DIRECTORY.fullmatch(name) or not is_packaged:
                finder.add(path, directory, is_optional=True)
        elif _CONFIGURATION_NAME.fullmatch(name) or not is_packaged:
            finder.add(path, directory, is_optional=True)


def _add_php_settings(finder: ServicePathFinder) -> None:
    """Add the settings and enabled extensions of each PHP that the service runs or loads. It starts without any of them."""
    for program in [path for path in finder.paths if "php" in os.path.basename(path) and is_program(path)]:
        if not (match := _PHP_PROGRAM.fullmatch(os.path.basename(os.path.realpath(program)))):
            continue
        for places in _PHP_PLACES:
            file, directory = (place.format(version=match[2], server=_PHP_SERVERS[match[1]]) for place in places)
            if os.path.isdir(directory):
                finder.patterns[pattern := f"{directory}/*.ini"] = None
                for path in (file, *list_matches(pattern)):
                    finder.add(path, program, is_optional=True)


def list_scripts(directory: str, skipped_paths: Collection[str], limits: SearchLimits) -> list[str]:
    """Return the first scripts of a tree that no package has installed, without those of its libraries."""
    sources = () if is_below(directory, ("/usr/share", "/usr/lib")) else _list_sources(directory, skipped_paths)
    return limits.take((path for path in sources if path.endswith(_SCRIPT_SUFFIXES)), _SEARCHED_SOURCES_MAX, directory)


def _add_quoted_paths(finder: ServicePathFinder, sources: Iterable[str]) -> None:
    """Add the files in /etc that the service's own code names. Those of its libraries do not count."""
    for source in sources:
        for path in _QUOTED_CONFIGURATION.findall(configuration_text(source) or ""):
            if os.path.exists(path):
                finder.add(os.path.normpath(path), source, is_optional=True)


def _list_sources(directory: str, skipped_paths: Collection[str]) -> Iterator[str]:
    try:
        for path in trees.list_files(directory, skipped_paths):
            if not re.search(r"/(?:site-packages|node_modules|vendor)/", path):
                yield path
    except OSError:  # The facts about the tree report this.
        return
