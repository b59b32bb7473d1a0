"""Runs an agent's `validate-all` and the service's own test on the stage (`stage_program`): never on the machine itself."""

from __future__ import annotations

import json
import os
import re
import shutil
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path

import msgspec

from quorate.model.readiness import Candidate, Fact, Look
from quorate.model.sentences import Said, say

from . import stage_program
from .programs import run

# ---- the services' own tests -----------------------------------------------------------------------------------------
# What services say themselves of their settings: `nginx -t` and its like. They find what the agents do not look at.


class OwnTest(msgspec.Struct, frozen=True, kw_only=True):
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


def _own_test(candidate: Candidate) -> OwnTest | None:
    """The test that a service has for its own configuration. None: there is no such test, or its program is missing, which is seen
    elsewhere."""
    maker = _TESTS.get(candidate.agent)
    given = candidate.all_parameters
    argv = maker(given) if maker is not None else None
    if not argv or not os.path.exists(argv[0]):
        return None
    return OwnTest(argv=argv, user=given.get("pgdba", "postgres") if candidate.agent == "pgsql" else "")


# ---- the stage -------------------------------------------------------------------------------------------------------


CHECK_SECONDS = 20
_SET_UP_SECONDS = 60  # on a very busy node
# Agents that look at the machine's own cards, or at another machine
_NEED_THE_NETWORK = (
    "IPaddr2", "IPaddr", "IPsrcaddr", "IPv6addr", "SharedAddress", "Route", "ethmonitor", "ping", "pingd", "SendArp", "iface-vlan",
    "iface-bridge", "iface-macvlan", "iface-bonding", "LVM-activate", "drbd", "iSCSILogicalUnit", "iSCSITarget", "nfsserver", "exportfs",
)  # fmt: skip
_OWN_WORDS = re.compile(r"ocf-exit-reason:\s*(.*)")
_STAMP = re.compile(r"^\S*\d{4}[-/]\d\d[-/]\d\d\S*\s+(?:[\d:.]+\s+)?|\[\w+\]\s+\d+#\d+:\s*|\(\w+\)\[\d+\]:?\s*")
_WORDS_MAX = 300


def facts(look: Look, candidate: Candidate, paths: Iterable[str]) -> Iterator[Fact | Said]:
    """Run the agent's `validate-all` and the service's own test, and give their results as facts. Sentences say what could not be
    checked."""
    away = [place for place, is_mounted in look.disks.items() if not is_mounted]
    test = _own_test(candidate)
    runs = [
        {
            "argv": [candidate.program, "validate-all"],
            "environ": candidate.environment,
            "user": "",
            "seconds": CHECK_SECONDS,
        }
    ]
    if test is not None:
        plain = {"PATH": candidate.environment.get("PATH", ""), "LC_ALL": "C"}
        runs.append({"argv": list(test.argv), "environ": plain, "user": test.user, "seconds": CHECK_SECONDS})
    has_own_net = candidate.agent not in _NEED_THE_NETWORK
    folders = [path if not os.path.splitext(path)[1] else os.path.dirname(path) for path in paths]
    task = {"disks": away, "folders": folders, "runs": runs, "net": has_own_net}
    argv = [
        "unshare",
        "--mount",
        *(("--net",) if has_own_net else ()),
        "--propagation",
        "private",
        "--",
        sys.executable,
        "-IBS",
        stage_program.__file__,
    ]
    done = run(argv, stdin=json.dumps(task).encode(), seconds=_SET_UP_SECONDS + CHECK_SECONDS * len(runs))
    try:
        told = json.loads(done.out)
    except ValueError:
        yield say("drill.no-stage", why=" ".join((done.errors or "it did not end in time").split())[:_WORDS_MAX])
        return
    if "refused" in told:
        yield say("drill.no-stage", why=told["refused"])
        return
    for kind, (code, text) in zip(("agent-says", "test-says"), told["runs"], strict=False):
        yield Fact(kind, candidate.agent if kind == "agent-says" else " ".join(runs[1]["argv"]), _verdict(code, text))  # type: ignore[arg-type]
    if candidate.program and "mkdir" not in (Path(candidate.program).read_text(errors="replace")):
        for path in told["made"]:
            yield Fact("made", path, "made")


def _verdict(code: int | None, text: str) -> str:
    """The result of a test: "0", or the code with the reason. Times and process numbers are left out: nodes are compared by it."""
    if code == 0:
        return "0"
    if code is None:
        return "late"
    reasons = _OWN_WORDS.findall(text)
    lines = reasons or [_STAMP.sub("", line).strip() for line in text.splitlines() if line.strip()]
    return f"{code} {'; '.join(dict.fromkeys(lines[-3:]))[:_WORDS_MAX]}".strip()
