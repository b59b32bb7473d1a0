"""The top level of the crm shell: the commands `status`, `report` and `verify`."""

from __future__ import annotations

from .. import completions
from ..language.lexer import LanguageError
from ..session import Session
from ..structure import did_you_mean
from . import Command, Level

_STATUS = {  # The `crm_mon` flag for each keyword of `status`.
    "bynode": "n",
    "inactive": "r",
    "ops": "o",
    "timing": "t",
    "failcounts": "f",
    "verbose": "V",
    "brief": "b",
    "tickets": "c",
    "noheaders": "D",
    "detail": "R",
}


def _status(session: Session, words: list[str]) -> int:
    arguments = ["-1"]
    if not words:
        arguments.append("-r")
    for word in words:
        if word == "full":
            arguments += ["-n", "-c", "-r", "-f", "-t"]
        elif word == "xml":
            arguments.append("--as-xml")
        elif word == "simple":
            arguments.append("-s")
        elif word.startswith("-"):  # Pass crm_mon's own options through.
            arguments.append(word)
        elif word in _STATUS:
            arguments.append(f"-{_STATUS[word]}")
        else:
            known = [*_STATUS, "full", "xml", "simple"]
            raise LanguageError(
                f"status: {word!r} is unknown{did_you_mean(word, known)}", remedy=f"one of {', '.join(known)}"
            )
    return session.run("crm_mon", *arguments)


def _report(session: Session, words: list[str]) -> int:
    return session.run("crm_report", *words)


def _verify(session: Session, words: list[str]) -> int:
    code = session.command("crm_verify", "-L", "-V")
    simulated = session.command("crm_simulate", "-L", "-j", *(["-s"] if "scores" in words else []))
    return 0 if code == 0 and simulated == 0 else 1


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
            complete=completions.words(*_STATUS, "full", "xml", "simple"),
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
