"""Stores a service's state between the actions of `notify` and `notifier`, and calls the scripts of its transitions.

An action only queues a transition. A detached process, the dispatcher, starts the scripts in their order and exits when
the queue is empty. So no action waits for a script, and a node that cannot fork calls it at a later monitor.
"""

import contextlib
import fcntl
import json
import os
import syslog
import time

from ocf_contract import Failure, Marker, clock
from user_scripts import Shortage, replace_file, start_script, state_path
from vrrp_node import LocalNode, first_addresses, has_address, has_address_on
from vrrp_states import BACKUP, MASTER, NodeState

RELEASE_SECONDS = 2  # The scripts run after this time even if the address has not been removed.
RESTART_SECONDS = 20  # While its address stays, a master has this long to restart the later members of its group.
LEAD_SECONDS = 0.1  # A script may run alone for so long, so that quick ones also finish in their order.
_POLL_SECONDS, _RETRY_SECONDS, _RECHECK_SECONDS = 0.01, 0.5, 1


def load_state(member):
    state = NodeState()
    with contextlib.suppress(FileNotFoundError), open(state_path(f"notifier-{member}"), encoding="utf-8") as file:
        vars(state).update(json.load(file))
    return state


@contextlib.contextmanager
def locked_state(member):
    """Yield the state, and store it afterwards if it has changed. Raises OSError."""
    with _open_lock(f"lock-{member}") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        state = load_state(member)
        old_text = json.dumps(vars(state))
        yield state
        if (text := json.dumps(vars(state))) != old_text:
            replace_file(f"notifier-{member}", text)


def advance_state(member, state):
    """Bring a locked state up to date. Raises OSError."""
    if state.settings is None:
        return  # The start of the notifier catches up.
    adoption = Marker(f"adopted-notify-{member}")  # `quorate import --from keepalived switch` writes it.
    if adoption.exists:
        state.adopt("".join(adoption.names))
        adoption.remove()
    state.advance(LocalNode(member, state.settings))
    if not state.is_watched and state.name != MASTER and not state.is_leaving:
        state.settings = None


def start_dispatcher(member):
    """Start the dispatcher if a transition waits and none is running. Raises OSError."""
    if not load_state(member).transitions:
        return
    with _open_lock(f"dispatcher-{member}") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return
        if child := os.fork():
            os.waitpid(child, 0)
            return
        try:
            os.setsid()
            if not os.fork():
                _close_other_files(lock.fileno())
                dispatch(member, lock)
        except Exception as error:  # This process must never return into the agent.
            _report(f"{member}: the scripts cannot be called: {error!r}")
        finally:
            os._exit(0)


def dispatch(member, lock):
    """Call the scripts of all queued transitions, and release the dispatcher's lock.

    keepalived needs an election to become master. So for that long, MASTER waits for the scripts of earlier states.
    """
    scripts, election_ends_at = [], 0
    while True:
        scripts = [script for script in scripts if not _has_finished(script)]
        is_electing = bool(scripts) and clock() < election_ends_at
        transition = None
        with locked_state(member) as state:
            if not state.transitions and not is_electing:
                fcntl.flock(lock, fcntl.LOCK_UN)  # Whoever queues the next transition starts another dispatcher.
                return
            if not (is_electing and [entry["state"] for entry in state.transitions] in ([], [MASTER])):
                transition = state.transitions.pop(0)
        if transition is None:
            time.sleep(_POLL_SECONDS)
        elif not _stays_master(member, transition, state):
            scripts += _call_scripts(member, transition)
            election_ends_at = clock() + transition["patience"]


def _stays_master(member, transition, state):
    """Wait until a former master has removed its address. Return True if it has kept it, and is master again.

    The group's last member restarts whenever an earlier one is added or restarted. That is no change of the state, so
    neither BACKUP nor MASTER is called. `state` is the one from which the transition was taken.
    """
    ip, deadline = transition["released_ip"], clock() + RELEASE_SECONDS
    if not ip:
        return False
    if not has_address(ip):  # It may have been changed or deleted without a change of the notifier.
        ip = next(filter(has_address, first_addresses(member)), ip)
    # If more has happened before the dispatcher came to look, the address may have been elsewhere meanwhile.
    if transition["state"] == state.name == BACKUP and not state.transitions and state.settings:
        nics = state.settings["nics"]
        _wait_for_restart(member, ip, nics, deadline)
        with locked_state(member) as current:
            is_next = current.name == MASTER and all(entry["state"] == MASTER for entry in current.transitions)
            if is_next and has_address_on(ip, nics):
                current.transitions = []
                return True
    _wait_until(lambda: not has_address(ip) or load_state(member).transitions, deadline - clock())
    return False


def _wait_for_restart(member, ip, nics, deadline):
    """Wait until the member is back or the address is gone.

    Past the deadline, the cluster must keep confirming that it leaves the address alone. If the address's stop hangs or
    fails, another node may be master already.
    """

    def is_decided():
        return not has_address_on(ip, nics) or load_state(member).name != BACKUP

    last_deadline = clock() + RESTART_SECONDS
    _wait_until(is_decided, deadline - clock())
    while not is_decided() and clock() < last_deadline and first_addresses(member, unless_stopping=True):
        _wait_until(is_decided, _RECHECK_SECONDS)


def _call_scripts(member, transition):
    for words, user in transition["calls"]:
        if script := _start_when_possible(words, user, transition["is_secure"]):
            _wait_until(lambda script=script: script.poll() is not None, LEAD_SECONDS)
            yield script


def _start_when_possible(words, user, is_secure):
    while True:
        try:
            return start_script(words, user, is_secure)
        except Shortage:
            time.sleep(_RETRY_SECONDS)
        except Failure as failure:
            _report(str(failure))
            return None


def _has_finished(script):
    if code := script.poll():
        _report(f"{script.args[0]} exited with code {code}")
    return code is not None


def _wait_until(condition, seconds):
    deadline = clock() + seconds
    while not condition() and clock() < deadline:
        time.sleep(_POLL_SECONDS)


def _open_lock(name):
    return open(state_path(name), "ab", opener=lambda path, flags: os.open(path, flags, 0o600))


def _close_other_files(kept):
    null = os.open(os.devnull, os.O_RDWR)
    for descriptor in map(int, os.listdir("/proc/self/fd")):
        if descriptor not in (kept, null):  # The numbers stay taken, because file objects still refer to them.
            os.dup2(null, descriptor)


def _report(text):
    syslog.openlog("quorate-notifier", 0, syslog.LOG_DAEMON)
    syslog.syslog(syslog.LOG_WARNING, text)
