"""The readiness rules for what a service uses of its machine: other local services, mounts and login accounts.

A service starts without any of these, and its clients may not need them. So each difference is a warning.
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.sentences import Sentence, say
from quorate.model.values import parse_digits

from .compared_service import ComparedService, Problems
from .runtime_paths import is_temporary_directory

_SETUP_DAYS_MAX = 1  # Whoever sets one password on all nodes may be at it over midnight.


def _check_local_services(comparison: ComparedService) -> Problems:
    reference = comparison.reference
    for fact in comparison.reference_facts("local-service"):
        if (fact.kind, fact.name) in comparison.facts and not comparison.node_value(fact.kind, fact.name):
            by = say("drill.named-by", by=fact.referenced_by) if fact.referenced_by else ""
            message = say("readiness.no-listener", name=fact.name, by=by, program=fact.value, reference=reference)
            yield "warning", message
    for fact in comparison.node_facts("resolver"):
        # If the cluster runs the name server, it comes along.
        if fact.value == "down" and comparison.reference_value("resolver", fact.name) == "outside":
            yield "warning", say("readiness.no-resolver", path=fact.name)


def _check_mounts(comparison: ComparedService) -> Problems:
    """Report the mounts that the node lacks. It may keep its own copy of a local disk's files on another partition."""
    for fact in comparison.reference_facts("mount"):
        state = comparison.node_value("mount", fact.name)
        lacks_files = (fact.value, state) == ("filled", "bare-empty") and not is_temporary_directory(fact.name)
        if state == "unmounted" or lacks_files or (fact.value == "remote" and state.startswith("bare-")):
            yield "warning", say("readiness.not-mounted", path=fact.name, reference=comparison.reference)


def _check_logins(comparison: ComparedService) -> Problems:
    """Report each kind of difference once, with all accounts that have it."""
    names_by_code: dict[str, list[str]] = {}
    for fact in comparison.reference_facts("login"):
        for code in _list_login_differences(comparison, fact.name) if fact.value == "open" else ():
            names_by_code.setdefault(code, []).append(fact.name)
    for code, names in names_by_code.items():
        yield "warning", say(code, names=tuple(names), reference=comparison.reference)


def _list_login_differences(comparison: ComparedService, name: str) -> Iterator[str]:
    if ("login", name) not in comparison.facts:
        return
    if (state := comparison.node_value("login", name)) != "open":
        yield {"": "readiness.no-login", "locked": "readiness.login-locked"}.get(state, "readiness.login-expired")
        return
    if comparison.node_value("unlisted-shell", name) and any(comparison.reference_facts("needs-shell")):
        yield "readiness.unlisted-shell"
    home, other_home = comparison.node_value("login-home", name), comparison.reference_value("login-home", name)
    if home != other_home and other_home not in ("missing", "closed"):
        yield "readiness.other-home"
    if (code := _compare_passwords(comparison, name)) in ("readiness.other-password", "readiness.older-password"):
        yield code


def _compare_passwords(comparison: ComparedService, name: str) -> str:
    """Return the code of what is known about two passwords, or "" if they are equal or one is not reported.

    Hashes with different salts say nothing about each other. Then only the days of the last change give a hint.
    """
    own, other = comparison.node_value("password", name).split(), comparison.reference_value("password", name).split()
    if len(own) != 3 or len(other) != 3 or own[0] == other[0]:
        return ""
    if own[1] == other[1]:
        return "readiness.other-password"
    is_older = (
        own[2].isdecimal() and other[2].isdecimal() and parse_digits(own[2]) + _SETUP_DAYS_MAX < parse_digits(other[2])
    )
    return "readiness.older-password" if is_older else "readiness.other-salt"


def list_unknown_passwords(comparison: ComparedService) -> Iterator[Sentence]:
    """Yield a message if passwords may be equal or not, because each node has hashed them itself."""
    names = (fact.name for fact in comparison.reference_facts("password"))
    if unknown_names := tuple(name for name in names if _compare_passwords(comparison, name) == "readiness.other-salt"):
        yield say("readiness.other-salt", names=unknown_names, reference=comparison.reference)


SURROUNDING_COMPARISONS = (_check_local_services, _check_mounts, _check_logins)
