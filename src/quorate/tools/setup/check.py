"""Checks whether this machine fits quorate.toml, for `quorate check` and at the start of a node.

It covers file permissions, accounts, the key, heartbeat links, directories, the watchdog, arbiters (third parties that
help to decide quorum) and the web console.

Each check yields `MachineProblem` objects with these fields:
- `is_fatal`: the node cannot run.
- `place`: where the problem is.
- `localized_message`: the problem and its remedy, as a localizable message.
- `lines`: the commands that fix the problem.
- `is_refused`: this user was not permitted to make the check.
- `code`: the problem's code in `quorate doctor`.
"""

from __future__ import annotations

import errno
import grp
import ipaddress
import os
import pwd
import shlex
import shutil
import socket
import stat
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from msgspec.structs import replace

from quorate.base import locations, softdog, watchdog_sysfs
from quorate.base.checks.programs import NotChecked, run
from quorate.base.requirements import find_unmet_requirement
from quorate.model import python
from quorate.model.alerts.answers import USER as ANSWERS
from quorate.model.arbiters import Nature
from quorate.model.encoding.untrusted import decode_json
from quorate.model.files import authkey
from quorate.model.messages.peer_requests import MachineProblem
from quorate.model.self_fencing import watchdog_driver
from quorate.model.sentences import LocalizedText, say, unpack_remedy, with_remedy
from quorate.model.settings import BroadcastLink, Link, MulticastLink, SerialLink, Settings
from quorate.model.state.console import USER as CONSOLE
from quorate.model.store.requests import ETCD_USER as ETCD
from quorate.tools.node.node_files import is_local_address, is_manager_running, read_keys

from ..installation import accounts
from . import corosync, networkd

ARBITER_TEST_SECONDS = 10.0  # time allowed for testing the arbiters, in addition to their own timeout
SOCKET_PATH_MAX = 107  # sun_path, unix(7)
PORT_IN_USE_CODE = "machine.port-in-use"
IsOwnPort = Callable[[str, int], bool]  # (address, port) -> whether this node's own stack has bound it


def examine_machine_and_settings(settings: Settings) -> Iterator[MachineProblem]:
    """Yield the problems of this machine, followed by warnings about the settings. Within each check, the worst comes
    first.
    """
    yield from examine_machine(settings)
    for advice in settings.advice():
        yield MachineProblem(
            is_fatal=False,
            place=settings.source,
            localized_message=with_remedy(advice.problem, advice.remedy),
            code=advice.code,
        )


def examine_machine(settings: Settings) -> Iterator[MachineProblem]:
    """Yield the problems of this machine, without the warnings that follow from the file alone."""
    if unmet := find_unmet_requirement():
        yield MachineProblem(is_fatal=True, place=settings.node, localized_message=unmet)
        return  # The other checks may need what is missing.
    node_checks = (
        _examine_permissions,
        _examine_accounts,
        _examine_key,
        _examine_links,
        _examine_directories,
        _examine_self_fence,
        _examine_watchdog,
    )
    for run_check in (*node_checks, _examine_arbiters, examine_console):
        yield from run_check(settings)
    yield from networkd.examine_networkd()
    uname = os.uname().nodename
    if uname != settings.node and uname != _actual_node(settings)[0]:
        problem = with_remedy(say("machine.other-name", here=uname, node=settings.node), say("machine.make-equal"))
        yield MachineProblem(is_fatal=False, place=f"{settings.source}: node", localized_message=problem)


def _examine_permissions(settings: Settings) -> Iterator[MachineProblem]:
    """Check who can change or replace quorate.toml. It names commands that run as root, so any such user is effectively
    root.
    """
    source = Path(settings.source).absolute()
    for path in _path_and_ancestors(source):
        if writers := describe_other_writers(path):
            yield MachineProblem(
                is_fatal=False,
                place=str(path),
                localized_message=say("machine.names-commands", who=writers),
                lines=_permission_fix_commands(path),
            )


def _examine_accounts(settings: Settings) -> Iterator[MachineProblem]:
    """Check for missing system users and groups.

    Without them, users cannot be granted permissions, and network-facing processes run under a UID that has no name.
    """
    required_accounts = {accounts.ADMIN_GROUP, accounts.ADMIN_USER}
    required_accounts |= {CONSOLE} if settings.console.is_enabled else set()
    # the account of the process that receives operators' replies to alerts
    required_accounts |= {ANSWERS} if settings.alerts.listen else set()
    required_accounts |= {ETCD} if settings.store.listen else set()
    if names := tuple(account.name for account in accounts.missing_accounts() if account.name in required_accounts):
        problem = with_remedy(say("machine.no-accounts", names=names), say("machine.make-accounts"))
        yield MachineProblem(is_fatal=False, place="/etc/passwd, /etc/group", localized_message=problem)


def _path_and_ancestors(path: Path) -> tuple[Path, ...]:
    """Return the path's real target and all ancestors of both. Write access to any of them allows replacing the target."""
    real_path = Path(os.path.realpath(path))
    return tuple(dict.fromkeys((real_path, *real_path.parents, *path.parents)))


def _permission_fix_commands(path: Path) -> tuple[str, ...]:
    """Return the shell commands that make `path` writable only by root."""
    return f"chown root {shlex.quote(str(path))}", f"chmod go-w {shlex.quote(str(path))}"


def describe_other_writers(path: Path) -> LocalizedText:
    """Return a message that says who can write to `path` besides root and the current user, or "" if no one can."""
    try:
        file_stat = os.stat(path)
    except OSError:
        return ""
    # Inside a user namespace, the host's root has another UID. It is recognized as the owner of /.
    if file_stat.st_uid not in (0, os.geteuid(), os.stat("/").st_uid):
        return say("machine.of-user", user=_account_name(pwd.getpwuid, file_stat.st_uid))
    # sticky, like /tmp: users cannot replace each other's files
    if stat.S_ISDIR(file_stat.st_mode) and file_stat.st_mode & stat.S_ISVTX:
        return ""
    if file_stat.st_mode & stat.S_IWOTH:
        return say("machine.open-to-all")
    if file_stat.st_mode & stat.S_IWGRP and file_stat.st_gid:
        return say("machine.open-to-group", group=_account_name(grp.getgrgid, file_stat.st_gid))
    return ""


def _account_name(lookup: Callable[[int], tuple[object, ...]], number: int) -> str:
    try:
        return str(lookup(number)[0])
    except KeyError:
        return str(number)


def _examine_key(settings: Settings) -> Iterator[MachineProblem]:
    if settings.engine == "corosync":
        yield from corosync.examine_corosync(settings)
        return
    try:
        keys = read_keys(Path(settings.key_file))
    except authkey.AuthKeyError as error:
        is_refused = isinstance(error.__cause__, PermissionError)
        yield MachineProblem(is_fatal=True, place=error.place, localized_message=error.problem, is_refused=is_refused)
        return
    if len(keys) > 1:
        # A second key means that a key rotation is unfinished. A key's epoch is a number that grows with each new key.
        problem = say("machine.key-changes", older=keys[1].epoch, newer=keys[0].epoch)
        yield MachineProblem(
            is_fatal=False, place=settings.key_file, localized_message=with_remedy(problem, say("machine.finish-key"))
        )


def _actual_node(settings: Settings) -> tuple[str, str]:
    """Return the name and an address of the node that this machine really is, if the file names another one.

    That is so if the machine has addresses of exactly one node. Otherwise both strings are empty.
    """
    links = [link for link in settings.my_links if not isinstance(link, SerialLink)]
    if any(is_local_address(link.addresses[settings.node]) for link in links):
        return "", ""
    owners = {
        node: address
        for link in links
        for node, address in link.addresses.items()
        if not ipaddress.ip_address(address).is_loopback and is_local_address(address)
    }
    return owners.popitem() if len(owners) == 1 else ("", "")


def _examine_links(settings: Settings) -> Iterator[MachineProblem]:
    actual_node, actual_address = _actual_node(settings)
    if actual_node:
        problem = say("remedies.other-node", node=settings.node, other=actual_node, address=actual_address)
        yield MachineProblem(
            is_fatal=True,
            place=f"{settings.source}: node",
            localized_message=with_remedy(
                problem, say("remedies.correct-node", other=actual_node, directory=settings.state_dir)
            ),
            lines=(f'node = "{actual_node}"',),
        )
        return
    is_stack_running = is_manager_running(settings) or (
        settings.engine == "corosync" and locations.is_corosync_running()
    )
    for link in settings.my_links:
        yield from examine_link(settings, link, lambda address, port: is_stack_running)


def relax_for_startup(settings: Settings, problems: Iterable[MachineProblem]) -> list[MachineProblem]:
    """Return the problems with the severity that applies at startup: a broken link is not fatal while another link
    works.

    `quorate check` stays strict, because it must find a typo in any address.
    """
    all_problems = list(problems)
    link_locations = {_link_location(settings, link) for link in settings.my_links}
    # "heartbeat" is quorate's own membership engine; the other engine is Corosync
    if settings.engine != "heartbeat" or all(
        any(problem.is_fatal and problem.place == location for problem in all_problems) for location in link_locations
    ):
        return all_problems
    return [
        replace(problem, is_fatal=False) if any(problem.place == location for location in link_locations) else problem
        for problem in all_problems
    ]


def _link_location(settings: Settings, link: Link) -> str:
    return f"{settings.source}: link {link.name}"


def examine_link(settings: Settings, link: Link, is_own_port: IsOwnPort) -> Iterator[MachineProblem]:
    """Check this node's end of a link. `is_own_port` returns whether a port that is in use is bound by this node's own
    stack.
    """
    location = _link_location(settings, link)
    if isinstance(link, SerialLink):
        yield from _examine_serial_device(location, link, settings.node)
        return
    yield from examine_address(location, link.addresses[settings.node], link.port, is_own_port)
    if isinstance(link, BroadcastLink):
        yield from _examine_broadcast(location, link)
    elif isinstance(link, MulticastLink):
        yield from _examine_multicast_group(location, link, settings.node)


def examine_address(location: str, address: str, port: int, is_own_port: IsOwnPort) -> Iterator[MachineProblem]:
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    for probe_port in (0, port):
        with socket.socket(family, socket.SOCK_DGRAM) as probe:
            try:
                probe.bind((address, probe_port))
            except OSError as error:
                if error.errno == errno.EADDRINUSE and is_own_port(address, port):
                    return
                is_refused = isinstance(error, PermissionError)
                yield MachineProblem(
                    is_fatal=True,
                    place=location,
                    localized_message=_bind_error_message(error, address, port),
                    is_refused=is_refused,
                )
                return


def _bind_error_message(error: OSError, address: str, port: int) -> LocalizedText:
    if error.errno == errno.EADDRNOTAVAIL:
        # this machine does not have the address
        return with_remedy(say("machine.strange-address", address=address), say("machine.configure-address"))
    if error.errno == errno.EADDRINUSE:
        return with_remedy(say(PORT_IN_USE_CODE, address=address, port=port), say("machine.free-port"))
    if error.errno == errno.EACCES:
        return with_remedy(say("machine.port-refused", address=address, port=port), say("machine.choose-high-port"))
    return say("machine.port-unusable", address=address, port=port, error=error.strerror or "")


def _examine_broadcast(location: str, link: BroadcastLink) -> Iterator[MachineProblem]:
    """Check that a link's broadcast address belongs to one of this machine's networks, by trying to bind to it."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
        try:
            probe.bind((link.broadcast, 0))
        except OSError:
            problem = with_remedy(say("machine.no-broadcast", address=link.broadcast), say("machine.correct-broadcast"))
            yield MachineProblem(is_fatal=True, place=location, localized_message=problem)


def _examine_multicast_group(location: str, link: MulticastLink, node: str) -> Iterator[MachineProblem]:
    """Check that the kernel has a route to the multicast group. Without one, sending would fail."""
    local_address = link.addresses[node]
    family = socket.AF_INET6 if ":" in local_address else socket.AF_INET
    if family == socket.AF_INET6:
        return  # IPv6 uses the interface of the local address, which is already checked
    with socket.socket(family, socket.SOCK_DGRAM) as probe:
        try:
            probe.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, socket.inet_aton(local_address))
            probe.connect((link.group, link.port))
        except OSError as error:
            problem = say(
                "machine.group-unreachable", group=link.group, address=local_address, error=error.strerror or ""
            )
            yield MachineProblem(
                is_fatal=True,
                place=location,
                localized_message=with_remedy(problem, say("machine.switch-multicast-on")),
            )


def _examine_serial_device(location: str, link: SerialLink, node: str) -> Iterator[MachineProblem]:
    device = link.devices[node]
    try:
        file_stat = os.stat(device)
    except OSError as error:
        problem = with_remedy(
            say("flaws.at", place=device, problem=error.strerror or ""), say("machine.load-serial-driver")
        )
        yield MachineProblem(
            is_fatal=True, place=location, localized_message=problem, is_refused=isinstance(error, PermissionError)
        )
        return
    if not stat.S_ISCHR(file_stat.st_mode):
        problem = with_remedy(say("machine.not-serial", device=device), say("machine.correct-devices"))
        yield MachineProblem(is_fatal=True, place=location, localized_message=problem)
    elif not os.access(device, os.R_OK | os.W_OK):
        problem = with_remedy(say("machine.device-refused", device=device), say("machine.be-root"))
        yield MachineProblem(is_fatal=True, place=location, localized_message=problem, is_refused=True)


def _examine_directories(settings: Settings) -> Iterator[MachineProblem]:
    for key, name in (("state_dir", settings.state_dir), ("run_dir", settings.run_dir)):
        existing_ancestor = Path(name)
        while not existing_ancestor.exists() and existing_ancestor != existing_ancestor.parent:
            existing_ancestor = existing_ancestor.parent
        location = f"{settings.source}: {key}"
        if not existing_ancestor.is_dir():
            problem = with_remedy(say("machine.no-directory", path=str(existing_ancestor)), say("machine.name-another"))
            yield MachineProblem(is_fatal=True, place=location, localized_message=problem)
        elif not os.access(existing_ancestor, os.W_OK | os.X_OK):
            problem = with_remedy(say("machine.directory-refused", path=str(existing_ancestor)), say("machine.be-root"))
            yield MachineProblem(is_fatal=True, place=location, localized_message=problem, is_refused=True)
        else:
            # Only root may be able to write here. For example, root runs the wrapper for resource agents from run_dir.
            for path in _path_and_ancestors(Path(name).absolute()):
                if writers := describe_other_writers(path):
                    # other users can write to the directory
                    problem = say("machine.state-open", path=str(path), who=writers)
                    yield MachineProblem(
                        is_fatal=False, place=location, localized_message=problem, lines=_permission_fix_commands(path)
                    )
    longest_socket_path = os.path.join(settings.run_dir, "scheduler.sock")
    if len(os.fsencode(longest_socket_path)) > SOCKET_PATH_MAX:
        problem = with_remedy(say("machine.path-long", most=SOCKET_PATH_MAX), say("machine.shorten-path"))
        yield MachineProblem(is_fatal=True, place=f"{settings.source}: run_dir", localized_message=problem)
    if settings.log_file and not Path(settings.log_file).parent.is_dir():
        problem = with_remedy(
            say("machine.no-directory", path=str(Path(settings.log_file).parent)), say("machine.make-or-name-another")
        )
        yield MachineProblem(is_fatal=True, place=f"{settings.source}: log_file", localized_message=problem)
    if os.path.realpath(settings.state_dir) == os.path.realpath(settings.run_dir):
        # the remedy: use two different directories
        problem = with_remedy(say("machine.same-directory"), say("machine.part-directories"))
        yield MachineProblem(is_fatal=True, place=f"{settings.source}: run_dir", localized_message=problem)


def _examine_self_fence(settings: Settings) -> Iterator[MachineProblem]:
    command = settings.self_fence_command
    location = f"{settings.source}: self_fence_command"
    program = shutil.which(command[0]) if command else None
    if command and program is None:
        problem = with_remedy(say("machine.no-program", program=command[0]), say("machine.install-program"))
        yield MachineProblem(is_fatal=True, place=location, localized_message=problem)
    elif program and (writers := describe_other_writers(Path(program))):
        # other users can change the program
        problem = with_remedy(say("machine.program-open", program=program, who=writers), say("machine.correct-rights"))
        yield MachineProblem(is_fatal=False, place=location, localized_message=problem)


def _examine_watchdog(settings: Settings) -> Iterator[MachineProblem]:
    """Check the watchdog device without opening it, because opening would arm it."""
    device = settings.watchdog.device
    if not device:
        return
    location = f"{settings.source}: watchdog"
    try:
        device_stat = os.stat(device)
    except OSError as error:
        problem = with_remedy(
            say("machine.no-watchdog", device=device, error=error.strerror or ""), say("machine.load-watchdog")
        )
        yield MachineProblem(
            is_fatal=False,
            place=location,
            localized_message=problem,
            code="watchdog-missing",
            is_refused=isinstance(error, PermissionError),
        )
        return
    if not stat.S_ISCHR(device_stat.st_mode) and not stat.S_ISSOCK(device_stat.st_mode):
        problem = with_remedy(say("machine.not-watchdog", device=device), say("machine.correct-watchdog"))
        yield MachineProblem(is_fatal=False, place=location, localized_message=problem, code="watchdog-missing")
    elif stat.S_ISCHR(device_stat.st_mode):
        yield from examine_watchdog_driver(settings, watchdog_sysfs.find_directory(device_stat.st_rdev))


def examine_watchdog_driver(settings: Settings, directory: Path) -> Iterator[MachineProblem]:
    """Check the watchdog's driver. `directory` is the watchdog's directory in sysfs."""
    driver, timeout_ms = watchdog_sysfs.read_limits(directory), settings.watchdog.timeout_ms
    never_resets = driver.identity == watchdog_driver.SOFTDOG and softdog.ignores_expiry()
    problems = {
        "watchdog-unfit": watchdog_driver.timeout_problem(driver, timeout_ms),
        "watchdog-missing": watchdog_driver.noboot_problem() if never_resets else "",
        "machine": watchdog_driver.nowayout_problem(driver, timeout_ms),
    }
    for code, problem in problems.items():
        if problem:
            description, remedy = unpack_remedy(problem)
            message = with_remedy(
                say("flaws.at", place=f"{settings.watchdog.device}{driver.identity_suffix}", problem=description),
                remedy,
            )
            yield MachineProblem(
                is_fatal=False, place=f"{settings.source}: watchdog", localized_message=message, code=code
            )


def _examine_arbiters(settings: Settings) -> Iterator[MachineProblem]:
    for name, problem in faulty_arbiters(settings).items():
        # the message quotes the operating system's error text
        is_refused = isinstance(problem, str) and os.strerror(errno.EACCES) in problem
        location = f"{settings.source}: arbiter {name}"
        yield MachineProblem(
            is_fatal=False, place=location, localized_message=problem, code="arbiter-faulty", is_refused=is_refused
        )


def faulty_arbiters(settings: Settings) -> dict[str, LocalizedText]:
    """Test the arbiters, and return the problem of each one that does not work for this node, by name.

    The test runs `quorate arbiters --try` in a subprocess, because the code that contacts arbiters is in the daemon's
    package, which this one does not import.
    """
    # an arbiter that can only postpone the actions against a lost node is not tested
    arbiters = [arbiter for arbiter in settings.arbiters if arbiter.nature is not Nature.POSTPONE]
    if not arbiters:
        return {}
    command = python.command_argv("arbiters", "--try", "--json", "--config")
    timeout_s = ARBITER_TEST_SECONDS + max(arbiter.timeout_ms for arbiter in arbiters) / 1000
    try:
        result = run([*command, os.path.abspath(settings.source)], environ=os.environ, seconds=timeout_s)
        if result.code is None:
            raise TimeoutError
        return {str(name): str(problem) for name, problem in decode_json(result.data).items()}
    except (NotChecked, TimeoutError, ValueError) as error:
        untested_message = with_remedy(
            say("machine.arbiter-untried", error=type(error).__name__), say("machine.try-arbiters")
        )
        return {arbiter.name: untested_message for arbiter in arbiters}


# Checks of the [console] table. A node can run without its web console, so none of these problems is fatal.


def examine_console(settings: Settings) -> Iterator[MachineProblem]:
    console_settings = settings.console
    for key, endpoint in (("listen", console_settings.listen), ("metrics_listen", console_settings.metrics_listen)):
        if endpoint is not None and (
            problem := _listen_problem(*endpoint, is_stack_running=is_manager_running(settings))
        ):
            yield MachineProblem(is_fatal=False, place=f"{settings.source}: console.{key}", localized_message=problem)
    for key, path in (
        ("certificate", console_settings.certificate),
        ("certificate_key", console_settings.certificate_key),
    ):
        if path and not os.access(path, os.R_OK):
            problem = with_remedy(say("machine.certificate-unread", path=path), say("machine.correct-certificate"))
            yield MachineProblem(is_fatal=False, place=f"{settings.source}: console.{key}", localized_message=problem)


def _listen_problem(address: str, port: int, *, is_stack_running: bool) -> LocalizedText:
    """Return why the console cannot listen on an address and port, or "" if it can.

    While this node's stack is running, a port that is in use is not a problem, because its own console may hold it.
    """
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_STREAM) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((address, port))
            probe.listen(1)  # two sockets can bind the same port, but only one can listen on it
        except OSError as error:
            if error.errno == errno.EADDRNOTAVAIL:
                return with_remedy(say("machine.strange-address", address=address), say("machine.write-any-address"))
            if error.errno == errno.EADDRINUSE:
                return (
                    ""
                    if is_stack_running
                    else with_remedy(say("machine.console-port-in-use", port=port), say("machine.choose-another"))
                )
            problem = say("machine.port-unusable", address=address, port=port, error=error.strerror or "")
            return with_remedy(problem, say("machine.choose-another"))
    return ""
