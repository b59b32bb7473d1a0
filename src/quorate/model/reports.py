"""Diagnostics for users, as data: a code, a location, a message, a remedy and an exit code.

This module also has the exit codes of Pacemaker's tools, because scripts and agents test for them. It prints nothing:
the tools render diagnostics, and tests compare their codes.

Source: Pacemaker Explained and `crm_error --exit --list` for numbers and descriptions.
"""

from __future__ import annotations

import enum

import msgspec

from quorate.model.sentences import LocalizedText, say
from quorate.model.words import in_words


class Severity(enum.Enum):
    INFO = "info"
    WARNING = "warning"
    ERROR = "error"


class ExitCode(enum.IntEnum):
    """The exit status of a command. The names are Pacemaker's, without the prefix."""

    OK = 0
    ERROR = 1
    INVALID_PARAM = 2
    UNIMPLEMENT_FEATURE = 3
    INSUFFICIENT_PRIV = 4
    NOT_INSTALLED = 5
    NOT_CONFIGURED = 6
    NOT_RUNNING = 7
    PROMOTED = 8
    FAILED_PROMOTED = 9
    USAGE = 64
    DATAERR = 65
    NOINPUT = 66
    NOUSER = 67
    NOHOST = 68
    UNAVAILABLE = 69
    SOFTWARE = 70
    OSERR = 71
    OSFILE = 72
    CANTCREAT = 73
    IOERR = 74
    TEMPFAIL = 75
    PROTOCOL = 76
    NOPERM = 77
    CONFIG = 78
    FATAL = 100
    PANIC = 101
    DISCONNECT = 102
    OLD = 103
    DIGEST = 104
    NOSUCH = 105
    QUORUM = 106
    UNSAFE = 107
    EXISTS = 108
    MULTIPLE = 109
    EXPIRED = 110
    NOT_YET_IN_EFFECT = 111
    INDETERMINATE = 112
    UNSATISFIED = 113
    NO_DC = 114  # quorate never exits with this code
    TIMEOUT = 124
    DEGRADED = 190
    DEGRADED_PROMOTED = 191
    NONE = 193
    MAX = 255


EXIT_DESCRIPTIONS: dict[int, str] = {
    0: "OK",
    1: "Error occurred",
    2: "Invalid parameter",
    3: "Unimplemented",
    4: "Insufficient privileges",
    5: "Not installed",
    6: "Not configured",
    7: "Not running",
    8: "Promoted",
    9: "Failed in promoted role",
    64: "Incorrect usage",
    65: "Invalid data given",
    66: "Input file not available",
    67: "User does not exist",
    68: "Host does not exist",
    69: "Necessary service unavailable",
    70: "Internal software bug",
    71: "Operating system error occurred",
    72: "System file not available",
    73: "Cannot create output file",
    74: "I/O error occurred",
    75: "Temporary failure, try again",
    76: "Protocol violated",
    77: "Insufficient privileges",
    78: "Invalid configuration",
    100: "Fatal error occurred, will not respawn",
    101: "System panic required",
    102: "Not connected",
    103: "Update was older than existing configuration",
    104: "Digest mismatch",
    105: "No such object",
    106: "Quorum required",
    107: "Operation not safe",
    108: "Requested item already exists",
    109: "Multiple items match request",
    110: "Requested item has expired",
    111: "Requested item is not yet in effect",
    112: "Could not determine status",
    113: "Not applicable under current conditions",
    114: "DC is not yet elected",
    124: "Timeout occurred",
    190: "Service is active but might fail soon",
    191: "Service is promoted but might fail soon",
    193: "No exit status available",
}


def exit_name(code: int) -> str:
    """Return Pacemaker's name for an exit code, such as `CRM_EX_NOSUCH` for 105, or `CRM_EX_UNKNOWN` if it has none."""
    try:
        return f"CRM_EX_{ExitCode(code).name}"
    except ValueError:
        return "CRM_EX_UNKNOWN"


def exit_description(code: int) -> str:
    return EXIT_DESCRIPTIONS.get(code, "Unknown exit status")


class Location(msgspec.Struct, frozen=True, kw_only=True):
    """The location of a problem in a document. All fields are optional, and `line` counts from 1."""

    element: str | None = None
    id: str | None = None
    line: int | None = None
    file: str | None = None

    def __str__(self) -> str:
        return in_words(self.localized_message)

    @property
    def localized_message(self) -> LocalizedText:
        """Return the location as a localized message."""
        location: LocalizedText = "" if self.id is None else repr(self.id)
        if self.element is not None:
            location = f"<{self.element} id={self.id!r}>" if self.id is not None else f"<{self.element}>"
        if self.line is not None:
            location = (
                say("flaws.line-of", element=location, line=self.line)
                if location
                else say("flaws.line", line=self.line)
            )
        if self.file is None:
            return location
        return say("flaws.in-file", file=self.file, place=location) if location else self.file


NO_LOCATION = Location()


class Diagnostic(msgspec.Struct, frozen=True, kw_only=True):
    """A problem with a document, a value or a change."""

    code: str  # stable, because tests and scripts match it
    problem: LocalizedText = msgspec.field(name="what")
    severity: Severity = Severity.ERROR
    location: Location = msgspec.field(default=NO_LOCATION, name="place")
    remedy: LocalizedText = ""  # what to do about it; continues the sentence that `problem` begins
    exit_code: int = 1

    def __str__(self) -> str:
        return in_words(self.localized_message)

    @property
    def message(self) -> str:
        """Return `problem` in English."""
        return in_words(self.problem)

    @property
    def localized_message(self) -> LocalizedText:
        """Return the complete localized message: the location, the problem and the remedy."""
        location = self.location.localized_message
        located_problem = say("flaws.at", place=location, problem=self.problem) if location else self.problem
        return say("flaws.with-remedy", problem=located_problem, remedy=self.remedy) if self.remedy else located_problem
