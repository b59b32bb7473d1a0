"""Compatibility module with the former name of `tests.machines` and `quorate.lab`, for scripts outside the repository.

Released versions printed commands of the form `python -m laboratory ARGS`. They run `quorate lab ARGS` on the lab that
was left running.

This directory is on the path only in an editable installation. Importing this file imports `quorate`, whose table of
former names then provides the submodules of `laboratory`.
"""

import sys

import quorate.lab
from tests.machines import ROOT as ROOT


def __getattr__(name: str) -> object:
    return getattr(quorate.lab, name)


def arguments(words: list[str], up: list[str]) -> list[str]:
    from quorate.cli.lab import DEFAULT_LAB_NAME

    return (
        words
        if not words or words[0] == "list"
        else [words[0], "--name", up[-1] if up else DEFAULT_LAB_NAME, *words[1:]]
    )


if __name__ == "__main__":
    from quorate.cli.lab import lab
    from quorate.cli.wrapper import run_and_exit
    from quorate.lab.lab import running_lab_names

    run_and_exit(lab, arguments(sys.argv[1:], running_lab_names()))
else:
    __path__: list[str] = []  # makes this a package, so that Python looks for submodules
