"""Errors in the value of an option, and the value that is used instead.

{name} is the option, and {value} is its configured value. {counts} is the value that takes effect, and {near} is a
known name that is spelled similarly.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "truth": "{name}={value!r}: must be true or false",  # an invalid boolean
    "whole": "{name}={value!r}: must be a whole number",  # an invalid integer
    "score": "{name}={value!r}: must be a whole number, INFINITY or -INFINITY",
    "time-or-listed": "{name}={value!r}: must be a time such as 15s, or one of {values}",
    "time": "{name}={value!r}: must be a time such as 30, 30s, 5min, 100ms or PT5M",
    "percentage": "{name}={value!r}: must be a percentage such as 80%",
    "listed": "{name}={value!r}: must be one of {values:row}",  # not one of the allowed values
    "minimum": "{name}={value!r}: must be {minimum} or more",
    "correct-it": "correct or remove it",  # this and the next are remedies
    "default-holds": "until then the default {default} applies",
    "of-resource": "resource {owner}: {problem}",
    "counts-as": "resource {owner}: {problem}; it counts as {instead}",
    # a number with trailing text
    "half-read": "{name}={value!r} counts as {counts}: everything after the leading digits is ignored",
    "no-date": "'{text}' is not a date; write {instead}",
    # A date such as 2026-03 is ambiguous. quorate reads it as the first day of the month ({first}), and Pacemaker as
    # the third day of the year.
    "month-or-day": "{text} is {first} here, and for Pacemaker a day in the beginning of the year; write the whole date",
    "beyond-calendar": "a date beyond the year 9999",
    "empty-date": "an empty date",
    "no-day": "'{text}': that year has no day {day}",
    "no-time": "'{text}' is not a time",
    "no-zone": "'{text}' is not a time zone",
    "no-duration": "'{text}' is not a duration",
    "unknown": "cluster option {name!r} is not known",
    # an unknown option that resembles a known one
    "perhaps": "cluster option {name!r} is not known; did you mean {near!r}?",
    "misspelt": "{name!r} is not known; did you mean {near!r}?",
    "correct-name": "remove it, or correct its name",
    # {winner} is the newer name of the same option
    "overruled": "{name}={value} has no effect: {winner}={counts} is set, and the newer name takes precedence",
    "set-one": "set {winner}, and remove {name}",
    "without-effect": "cluster option {name} has no effect here: {answer}",  # {answer} explains why
}
