"""What services say themselves of their settings: `nginx -t` and its like. They find what the agents do not look at."""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable, Mapping

import msgspec

from quorate.model.readiness import Candidate


class Test(msgspec.Struct, frozen=True, kw_only=True):
    """A command by which a service checks its own configuration. `user`: as whom it is run; "": root."""

    argv: tuple[str, ...]
    user: str = ""


_Maker = Callable[[Mapping[str, str]], "tuple[str, ...] | None"]


def _program(given: Mapping[str, str], name: str, *usual: str) -> str:
    """The parameter's, if it is there, else the first that is."""
    names = (given.get(name, ""), *usual)  # the default of an agent may be that of another distribution
    return next((path for each in names if each and (path := shutil.which(each)) is not None), "")


def _nginx(given: Mapping[str, str]) -> tuple[str, ...] | None:
    program = _program(given, "httpd", "nginx")
    return (program, "-t", "-q", *(("-c", given["configfile"]) if given.get("configfile") else ())) if program else None


def _apache(given: Mapping[str, str]) -> tuple[str, ...] | None:
    control = shutil.which("apache2ctl") or shutil.which("apachectl")
    return (control, "-t", *(("-f", given["configfile"]) if given.get("configfile") else ())) if control else None


def _named(given: Mapping[str, str]) -> tuple[str, ...] | None:
    program = shutil.which("named-checkconf")
    return (program, given.get("named_conf") or "/etc/named.conf") if program else None


def _mysql(given: Mapping[str, str]) -> tuple[str, ...] | None:
    program = next((path for each in ("mariadbd", "mysqld") if (path := shutil.which(each))), None)
    return (
        (program, f"--defaults-file={given['config']}", "--help", "--verbose")
        if program and given.get("config")
        else None
    )


def _anything(given: Mapping[str, str]) -> tuple[str, ...] | None:
    """The test for the agent `anything`. haproxy is run like this, for want of an agent of its own."""
    program, options = given.get("binfile", ""), given.get("cmdline_options", "").split()
    if os.path.basename(program) != "haproxy" or "-f" not in options[:-1]:
        return None
    return (program, "-c", "-q", "-f", options[options.index("-f") + 1])


def _haproxy(given: Mapping[str, str]) -> tuple[str, ...] | None:
    program = _program(given, "binpath", "haproxy")
    return (program, "-c", "-q", "-f", given.get("conffile") or "/etc/haproxy/haproxy.cfg") if program else None


def _postgres(given: Mapping[str, str]) -> tuple[str, ...] | None:
    program = os.path.join(os.path.dirname(os.path.realpath(given.get("pgctl", ""))), "postgres")
    if not os.path.exists(program) or not os.path.exists(os.path.join(given.get("pgdata", ""), "PG_VERSION")):
        return None
    config = ("-c", f"config_file={given['config']}") if given.get("config") else ()
    return (program, "-D", given["pgdata"], *config, "-C", "port")


_TESTS: Mapping[str, _Maker] = {
    "nginx": _nginx, "apache": _apache, "named": _named, "mysql": _mysql, "mariadb": _mysql, "anything": _anything, "haproxy": _haproxy,
    "pgsql": _postgres,
}  # fmt: skip


def of(candidate: Candidate) -> Test | None:
    """The test that a service has for its own configuration. None: there is no such test, or its program is missing, which is seen
    elsewhere."""
    maker = _TESTS.get(candidate.agent)
    given = candidate.all_parameters
    argv = maker(given) if maker is not None else None
    if not argv or not os.path.exists(argv[0]):
        return None
    return Test(argv=argv, user=given.get("pgdba", "postgres") if candidate.agent == "pgsql" else "")
