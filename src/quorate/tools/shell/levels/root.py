"""The top level of the crm shell: the commands `status`, `report` and `verify`."""

from __future__ import annotations

from .. import completions
from ..language.lexer import LanguageError
from ..session import Session
from ..structure import did_you_mean
from . import Command, Level

_STATUS_FLAGS = {  # The `crm_mon` flag for each keyword of `status`.
    "bynode": "n",
    "inactive": "r",
    "ops": "o",
    "timing": "t",
    "failcounts": "f",
    "verbose": "V",
    "quiet": "Q",
    "brief": "b",
    "tickets": "c",
    "noheaders": "D",
    "detail": "R",
}


def _status(session: Session, args: list[str]) -> int:
    argv = ["-1", "--verbose"]
    if not args:
        argv.append("-r")
    for arg in args:
        if arg == "full":
            argv += ["-n", "-c", "-r", "-f", "-t"]
        elif arg == "xml":
            argv.append("--as-xml")
        elif arg == "simple":
            argv.append("-s")
        elif arg.startswith("-"):  # Pass crm_mon's own options through.
            argv.append(arg)
        elif arg in _STATUS_FLAGS:
            argv.append(f"-{_STATUS_FLAGS[arg]}")
        else:
            keywords = [*_STATUS_FLAGS, "full", "xml", "simple"]
            raise LanguageError(
                f"status: {arg!r} is unknown{did_you_mean(arg, keywords)}", remedy=f"one of {', '.join(keywords)}"
            )
    return session.run("crm_mon", *argv)


def _report(session: Session, args: list[str]) -> int:
    return session.run("crm_report", *args)


def _verify(session: Session, args: list[str]) -> int:
    code = session.run_command("crm_verify", "-L", "-V")
    simulate_code = session.run_command("crm_simulate", "-L", "-j", *(["-s"] if "scores" in args else []))
    return 0 if code == 0 and simulate_code == 0 else 1


LEVEL = Level(
    name="root",
    summary="The shell of the cluster",
    commands=(
        Command(
            name="status",
            usage="[bynode] [inactive] [ops] [timing] [failcounts] [tickets] [full] [xml] [simple]",
            summary="Nodes and resources, as crm_mon shows them",
            example="status bynode",
            run=_status,
            complete=completions.fixed_choices(*_STATUS_FLAGS, "full", "xml", "simple"),
        ),
        Command(
            name="report",
            usage="[-f TIME] [-t TIME] [OPTION ...] [NAME]",
            example="report -f 3h incident",
            run=_report,
            summary="Collect logs and states of all nodes in one archive",
        ),
        Command(
            name="verify",
            usage="[scores]",
            summary="Check the configuration, and show what would be done",
            example="verify",
            run=_verify,
        ),
    ),
)
