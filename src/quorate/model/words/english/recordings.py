"""Reasons why a recording cannot be read, replayed or exported. Each ends a sentence, and "it" is the recording.

A recording holds the inputs (events) of a node's manager. It begins with a checkpoint: the manager's state, as a
pickle.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-recording": "it is not a recording",
    "other-format": "it has format {number}, and this release reads formats up to {known}: use the release that wrote it",
    "no-checkpoint": "it ends before its first checkpoint",
    "bad-checkpoint": "it does not begin with a checkpoint: {error}",
    "cut-off": "it is truncated",
    "damaged": "it is damaged",
    "part-long": "a part of it has more than {most} bytes",
    "too-long": "it has more than {most} bytes",
    "other-release": "it is damaged, or from another release, which can replay it ({why})",
    # This and the following entries are about a pickle that is invalid or unsafe.
    "no-end": "it is incomplete",
    "no-value": "a value is missing",
    "instruction": "it uses the disallowed pickle instruction {name}",
    "pickle-version": "it uses pickle protocol {number}",
    "wrong-object": "it constructs an object in an invalid way",
    "no-class": "it calls something that is not a class",
    "changes-value": "it changes a value of {kind}",
    "sets": "it sets {name!r}",
    "nameless-class": "a class has no name",
    "unknown-class": "it names {name}, which is not a type of this release",
    "no-configuration": "it holds no configuration: {error}",
    "method": "it names the method {name!r}",
    "no-document": "it names a configuration that it does not hold",
    "no-manager": "its checkpoint holds {kind} instead of a manager's state",
    "not-whole": "its manager is incomplete: {why}",  # the restored manager state is incomplete
    "no-events": "it holds no events: {error}",
    "unknown-event": "it has an event that this release does not know: {kind}",
    "bad-event": "a {kind} in it cannot be read: {error}",
    "packed-message": "a message in it cannot be unpacked: {error}",
    "message-long": "a message in it is too large",
    "secret-left": "it contains a secret in an unexpected place",  # an export would leak a secret
}
