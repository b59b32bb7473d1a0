"""Decides which programs the readiness check (could this node start a service?) runs, and as which user: `ldd`, the
agent's `validate-all`, and the service's own configuration test.

All of them run in a sandbox. A `Candidate` is a service to check, and a `Look` is the whole request. Each result is a
`ReadinessFact`, an observation that is compared between nodes.

`run` is given the files that a program loads (`loads`), and raises `NotChecked` if it is not safe to run the program
with them. The check then yields a message (`LocalizedText`) that says why it was skipped.
"""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from functools import partial
from pathlib import Path

import msgspec

from quorate.base.checks.programs import DEFAULT_PATH, NotChecked, ProgramResult, Sandbox, run
from quorate.model.masking.agent_output import mask_agent_output
from quorate.model.readiness import Candidate, Look, ReadinessFact
from quorate.model.secrets import names_a_secret
from quorate.model.sentences import LocalizedText, Sentence, say

from .loaded import is_program, loaded_paths, parameter_paths
from .paths import ServicePathFinder
from .unit_commands import (
    UnitCommand,
    build_bind_test,
    build_program_test,
    find_test_user,
    lacks_only_zone_files,
    list_tested_files,
)

# The services' own configuration tests, such as `nginx -t`. They find errors that the agents do not check for.

_TestBuilder = Callable[[Mapping[str, str]], "tuple[str, ...] | None"]


def _find_program(parameters: Mapping[str, str], parameter_name: str, *fallbacks: str) -> str:
    """Return the path of the program that the parameter `parameter_name` gives, or else of the first installed one in
    `fallbacks`, or "".
    """
    names = (parameters.get(parameter_name, ""), *fallbacks)  # an agent's default may be meant for another distribution
    return next(
        (path for program_name in names if program_name and (path := shutil.which(program_name)) is not None), ""
    )


def _nginx_test(parameters: Mapping[str, str]) -> tuple[str, ...] | None:
    program = _find_program(parameters, "httpd", "nginx")
    return (
        (program, "-t", "-q", *(("-c", parameters["configfile"]) if parameters.get("configfile") else ()))
        if program
        else None
    )


def _apache_test(parameters: Mapping[str, str]) -> tuple[str, ...] | None:
    apachectl = shutil.which("apache2ctl") or shutil.which("apachectl")
    return (
        (apachectl, "-t", *(("-f", parameters["configfile"]) if parameters.get("configfile") else ()))
        if apachectl
        else None
    )


def _bind_test(parameters: Mapping[str, str]) -> tuple[str, ...] | None:
    return build_bind_test(parameters.get("named_config", ""), parameters.get("named_rootdir", ""))


def _mysql_test(parameters: Mapping[str, str]) -> tuple[str, ...] | None:
    program = next((path for program_name in ("mariadbd", "mysqld") if (path := shutil.which(program_name))), None)
    return (
        (program, f"--defaults-file={parameters['config']}", "--help", "--verbose")
        if program and parameters.get("config")
        else None
    )


def _anything_test(parameters: Mapping[str, str]) -> tuple[str, ...] | None:
    """Return the test for the agent `anything`, which is used to run haproxy when it has no agent of its own."""
    program, options = parameters.get("binfile", ""), parameters.get("cmdline_options", "").split()
    if os.path.basename(program) != "haproxy" or "-f" not in options[:-1]:
        return None
    return (program, "-c", "-q", "-f", options[options.index("-f") + 1])


def _haproxy_test(parameters: Mapping[str, str]) -> tuple[str, ...] | None:
    program = _find_program(parameters, "binpath", "haproxy")
    return (program, "-c", "-q", "-f", parameters.get("conffile") or "/etc/haproxy/haproxy.cfg") if program else None


def _postgres_test(parameters: Mapping[str, str]) -> tuple[str, ...] | None:
    program = os.path.join(os.path.dirname(os.path.realpath(parameters.get("pgctl", ""))), "postgres")
    if not os.path.exists(program) or not os.path.exists(os.path.join(parameters.get("pgdata", ""), "PG_VERSION")):
        return None
    config = ("-c", f"config_file={parameters['config']}") if parameters.get("config") else ()
    return (program, "-D", parameters["pgdata"], *config, "-C", "port")


_TEST_BUILDERS_BY_AGENT: Mapping[str, _TestBuilder] = {
    "nginx": _nginx_test,
    "apache": _apache_test,
    "named": _bind_test,
    "mysql": _mysql_test,
    "mariadb": _mysql_test,
    "anything": _anything_test,
    "haproxy": _haproxy_test,
    "pgsql": _postgres_test,
}


def config_test_command(candidate: Candidate) -> tuple[str, ...] | None:
    """Return the command with which a service tests its own configuration.

    Return None if it has no such test, or if the program is missing, which other facts report.
    """
    builder = _TEST_BUILDERS_BY_AGENT.get(candidate.agent)
    parameters = candidate.all_parameters
    argv = builder(parameters) if builder is not None else None
    return argv if argv and os.path.exists(argv[0]) else None


_USER_PARAMETERS = ("user", "runas", "run_as", "run_as_user", "username")
_DEFAULT_USER_BY_AGENT = {"pgsql": "postgres", "mysql": "mysql", "mariadb": "mysql"}
# these services read their configuration before they switch users
_AGENTS_STARTING_AS_ROOT = ("nginx", "apache", "haproxy")
# Agents from the resource-agents package whose `validate-all` needs root, but does not load the service's configuration
# as root.
_AGENTS_LOADING_NO_CONFIGURATION = ("anything", "pgsql", "mysql", "mariadb", "galera", "redis")
_DEFAULT_CONFIGURATION_FILES = {
    "nginx": ("/etc/nginx/nginx.conf",),
    "apache": (
        "/etc/apache2/envvars",
        "/etc/apache2/apache2.conf",
        "/etc/httpd/conf/httpd.conf",
        "/etc/sysconfig/httpd",
    ),
}


def default_service_files(candidate: Candidate) -> tuple[str, ...]:
    """Return the program and the configuration files that the agent finds by itself if no parameter names them.

    On a node where the service does not run, no process reveals them.
    """
    has_configuration = bool(candidate.parameters.get("configfile"))
    configuration_files = () if has_configuration else _DEFAULT_CONFIGURATION_FILES.get(candidate.agent, ())
    return (*(config_test_command(candidate) or ())[:1], *filter(os.path.exists, configuration_files))


def service_user(candidate: Candidate) -> str:
    """Return the user under which the agent starts the service, or "" for root."""
    if candidate.agent in _AGENTS_STARTING_AS_ROOT:
        return ""
    parameters = candidate.all_parameters
    names = ("pgdba",) if candidate.agent == "pgsql" else (f"{candidate.agent}_user", *_USER_PARAMETERS)
    user = next(filter(None, map(parameters.get, names)), _DEFAULT_USER_BY_AGENT.get(candidate.agent, "")).partition(
        ":"
    )[0]
    return "" if user == "root" else user


_MISSING_LIBRARY = re.compile(r"^\s*(\S+) => not found", re.MULTILINE)
_FOUND_LIBRARY = re.compile(r"(?<!\S)(/\S++) \(0x")
_ELF_MAGIC = b"\x7fELF"


def library_facts(
    request: Look, candidate: Candidate, programs: Iterable[str], libraries: list[str], unit_user: str = ""
) -> Iterator[ReadinessFact | LocalizedText]:
    """Yield the libraries that the programs lack, and add those that they load to `libraries`. Also yield a message for
    each skipped check.

    ldd(1) may execute code from the program and loads its libraries. It therefore runs without root privileges whenever
    that is enough.
    """
    user = unit_user or service_user(candidate)
    sandbox = Sandbox(user=user or "nobody", held_mounts=tuple(request.disks))
    for program in filter(_is_elf, programs):
        try:
            ldd_output = run(["ldd", program], loads=(program,), sandbox=sandbox).out
            # A failure may only mean that the unprivileged user cannot read the program or a library.
            if not user and (_MISSING_LIBRARY.search(ldd_output) or not _FOUND_LIBRARY.search(ldd_output)):
                ldd_output = _ldd_as_root(sandbox, program, ldd_output)
        except NotChecked as refusal:
            yield refusal.reason
            continue
        libraries += _FOUND_LIBRARY.findall(ldd_output)
        yield from (ReadinessFact("library", name, "missing", program) for name in _MISSING_LIBRARY.findall(ldd_output))


def _ldd_as_root(sandbox: Sandbox, program: str, previous_output: str) -> str:
    """Run ldd again, for a service that runs as root."""
    root_sandbox = msgspec.structs.replace(sandbox, user="")
    return run(["ldd", program], loads=(program, *_FOUND_LIBRARY.findall(previous_output)), sandbox=root_sandbox).out


def _is_elf(program: str) -> bool:
    try:
        with open(os.open(program, os.O_RDONLY | os.O_NONBLOCK), "rb", buffering=0) as file:
            return file.read(len(_ELF_MAGIC)) == _ELF_MAGIC
    except OSError:
        return False  # the facts about its path report this


CHECK_TIMEOUT_SECONDS = 20
# Agents that inspect the machine's own NICs, or contact another machine.
_AGENTS_NEEDING_NETWORK = (
    "IPaddr2", "IPaddr", "IPsrcaddr", "IPv6addr", "SharedAddress", "Route", "ethmonitor", "ping", "pingd", "SendArp", "iface-vlan",
    "iface-bridge", "iface-macvlan", "iface-bonding", "LVM-activate", "drbd", "iSCSILogicalUnit", "iSCSITarget", "nfsserver", "exportfs",
    "address",
)  # fmt: skip
_EXIT_REASON = re.compile(r"ocf-exit-reason:\s*(.*)")
_LOG_PREFIX = re.compile(r"^\S*\d{4}[-/]\d\d[-/]\d\d\S*\s+(?:[\d:.]+\s+)?|\[\w+\]\s+\d+#\d+:\s*|\(\w+\)\[\d+\]:?\s*")
_UNRESOLVED_NAME = re.compile(r"host not found|could not resolve|failed to resolve", re.IGNORECASE)
_LOADED_ZONE = ": loaded serial "  # BIND's test also lists each zone that is in order.
_REASON_CHARACTERS_MAX = 300


def validation_facts(
    request: Look, candidate: Candidate, path_finder: ServicePathFinder, libraries: Iterable[str]
) -> Iterator[ReadinessFact | LocalizedText]:
    """Run the agent's `validate-all` and the service's own test, and yield their results. Also yield a message for each
    skipped check.
    """
    test_command = config_test_command(candidate)
    sandbox = _sandbox_for(request, candidate, path_finder)
    try:
        loaded_files = (*_loaded_files(candidate, path_finder), *libraries)
    except NotChecked as refusal:
        yield refusal.reason
        return
    try:
        yield from _validate_all_facts(candidate, sandbox, loaded_files)
    except NotChecked as refusal:
        yield refusal.reason
    if test_command is None:
        return
    try:
        environ = {"PATH": candidate.environment.get("PATH", ""), "LC_ALL": "C"}
        result = run(test_command, loads=loaded_files, sandbox=sandbox, environ=environ, seconds=CHECK_TIMEOUT_SECONDS)
        if result.code and sandbox.disks and lacks_only_zone_files(test_command, result.out):
            yield say("drill.on-other-node", places=sandbox.disks)
            return
        # the result of the service's own configuration test
        yield ReadinessFact(
            "test-says",
            " ".join(test_command),
            _format_result(result.code, mask_agent_output(result.out, candidate.secrets)),
        )
    except NotChecked as refusal:
        yield refusal.reason


def unit_test_facts(
    request: Look, candidate: Candidate, command: UnitCommand, later_paths: Collection[str]
) -> Iterator[ReadinessFact | LocalizedText]:
    """Run the test of a unit's program, if it has a known one, and yield its result or why there is none.

    `later_paths` appear only when the service starts on this node, so a test that misses one of them proves nothing.
    """
    if (argv := build_program_test(command.argv)) is None or not os.path.exists(argv[0]):
        return
    sandbox = Sandbox(user=find_test_user(command), held_mounts=tuple(request.disks))
    environ = {"PATH": DEFAULT_PATH, "LC_ALL": "C", **command.environment}
    try:
        test = partial(
            run,
            argv,
            loads=loaded_paths({}, ServicePathFinder(), list_tested_files(argv)),
            environ=environ,
            seconds=CHECK_TIMEOUT_SECONDS,
        )
        result = test(sandbox=sandbox)
        if result.code and _UNRESOLVED_NAME.search(result.out):  # A server resolves the names of its back ends.
            result = test(sandbox=msgspec.structs.replace(sandbox, has_own_network=False))
    except NotChecked as refusal:
        yield refusal.reason
        return
    secrets = (*candidate.secrets, *(value for name, value in environ.items() if names_a_secret(name)))
    if result.code is None:
        yield say("readiness.slow-query", program=argv[0], seconds=CHECK_TIMEOUT_SECONDS)
    elif result.code and (paths := tuple(path for path in later_paths if path in result.out)):
        yield say("drill.on-other-node", places=paths)
    elif result.code and later_paths and lacks_only_zone_files(argv, result.out):
        yield say("drill.on-other-node", places=tuple(later_paths))
    else:
        yield ReadinessFact(
            "test-says", " ".join(argv), _format_result(result.code, mask_agent_output(result.out, secrets))
        )


def validate_parameters(request: Look, candidate: Candidate, seconds: float) -> ProgramResult:
    """Run only the agent's `validate-all`, with the same precautions. Raises NotChecked."""
    path_finder = ServicePathFinder()
    path_finder.follow_parameters(candidate.all_parameters, default_service_files(candidate))
    loaded_files = _loaded_files(candidate, path_finder)
    libraries: list[str] = []
    for fact in library_facts(request, candidate, filter(is_program, parameter_paths(candidate.parameters)), libraries):
        # These agents run as root whatever the libraries are, and report a mistyped user themselves.
        if isinstance(fact, Sentence) and not (
            fact.code == "drill.no-test-user" and _loads_no_configuration(candidate)
        ):
            raise NotChecked(fact)
    sandbox = _sandbox_for(request, candidate, path_finder)
    return _run_validate_all(candidate, sandbox, (*loaded_files, *libraries), seconds)


def _loads_no_configuration(candidate: Candidate) -> bool:
    return candidate.agent in _AGENTS_LOADING_NO_CONFIGURATION and Path(candidate.program).parent.name == "heartbeat"


def _sandbox_for(request: Look, candidate: Candidate, path_finder: ServicePathFinder) -> Sandbox:
    return Sandbox(
        user=service_user(candidate),
        has_own_network=candidate.agent not in _AGENTS_NEEDING_NETWORK,
        disks=tuple(mount_point for mount_point, is_mounted in request.disks.items() if not is_mounted),
        held_mounts=tuple(request.disks),
        directories=tuple(
            path if not os.path.splitext(path)[1] else os.path.dirname(path) for path in path_finder.paths
        ),
    )


def _loaded_files(candidate: Candidate, path_finder: ServicePathFinder) -> tuple[str, ...]:
    default_files = (
        *_DEFAULT_CONFIGURATION_FILES.get(candidate.agent, ()),
        *(word for word in config_test_command(candidate) or () if word.startswith("/")),
    )
    return loaded_paths(candidate.all_parameters, path_finder, default_files)


def _validate_all_facts(
    candidate: Candidate, sandbox: Sandbox, loaded_files: tuple[str, ...]
) -> Iterator[ReadinessFact]:
    result = _run_validate_all(candidate, sandbox, loaded_files, CHECK_TIMEOUT_SECONDS)
    # the result of `validate-all`
    yield ReadinessFact(
        "agent-says", candidate.agent, _format_result(result.code, mask_agent_output(result.out, candidate.secrets))
    )
    if "mkdir" not in Path(candidate.program).read_text(errors="replace"):
        # a "made" fact is a directory that the agent created in the sandbox
        yield from (ReadinessFact("made", path, "made") for path in result.created)


def _run_validate_all(
    candidate: Candidate, sandbox: Sandbox, loaded_files: tuple[str, ...], seconds: float
) -> ProgramResult:
    """Run `validate-all` as root, like every agent action, unless the agent may load files that another user can write.

    In that case it runs as the service's user, and only success counts, because a failure may be due to missing
    privileges. Raises NotChecked.
    """
    argv, environ = (candidate.program, "validate-all"), candidate.environment
    files_loaded_as_root = loaded_files
    if sandbox.user and _loads_no_configuration(candidate):
        files_loaded_as_root = (
            ()
            if candidate.agent == "anything"
            else tuple(filter(is_program, parameter_paths(candidate.all_parameters)))
        )
    try:
        result = run(
            argv,
            loads=files_loaded_as_root,
            sandbox=msgspec.structs.replace(sandbox, user=""),
            environ=environ,
            seconds=seconds,
        )
    except NotChecked:
        if not sandbox.user:
            raise
        result = run(argv, loads=loaded_files, sandbox=sandbox, environ=environ, seconds=seconds)
        if result.code != 0:
            raise
    return result


def _format_result(code: int | None, text: str) -> str:
    """Return a test's result: "0", "late" after a timeout, or the exit code with the reason.

    Timestamps and PIDs are removed, because the result is compared between nodes.
    """
    if code == 0:
        return "0"
    if code is None:
        return "late"
    return f"{code} {format_reason(text)}".strip()


def format_reason(text: str) -> str:
    """Return the exit reasons in a program's output, or else its last lines."""
    reasons = _EXIT_REASON.findall(text)
    complaints = (line for line in text.splitlines() if line.strip() and _LOADED_ZONE not in line)
    lines = reasons or [_LOG_PREFIX.sub("", line).strip() for line in complaints]
    return "; ".join(dict.fromkeys(lines[-3:]))[:_REASON_CHARACTERS_MAX]
