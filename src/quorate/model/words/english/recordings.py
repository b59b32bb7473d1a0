"""Why a recording cannot be read, played or given away: each the end of a sentence."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-recording": "it is no recording",
    "other-format": "it has format {number}, and this release reads formats up to {known}: use the release that wrote it",
    "no-checkpoint": "it ends before its first checkpoint",
    "bad-checkpoint": "it does not begin with a checkpoint: {error}",
    "cut-off": "it is cut off",
    "damaged": "it is damaged",
    "part-long": "a part of it has more than {most} bytes",
    "too-long": "it has more than {most} bytes",
    "other-release": "it is damaged, or of another release, which can play it ({why})",
    "no-end": "it has no end",
    "no-value": "a value is missing",
    "instruction": "it has the instruction {name}",
    "pickle-version": "it has version {number} of pickles",
    "wrong-object": "it makes an object in a wrong way",
    "no-class": "something is called that is no class",
    "changes-value": "it changes a value of {kind}",
    "sets": "it sets {name!r}",
    "nameless-class": "a class has no name",
    "unknown-class": "it names {name}, which is no value of this release",
    "no-configuration": "it holds no configuration: {error}",
    "method": "it names the method {name!r}",
    "no-document": "it names a configuration that it does not hold",
    "no-manager": "it holds no manager but {kind}",
    "not-whole": "its manager is not whole: {why}",
    "no-events": "it holds no events: {error}",
    "unknown-event": "it has an event that this release does not know: {kind}",
    "bad-event": "a {kind} in it cannot be read: {error}",
    "packed-message": "a message in it cannot be unpacked: {error}",
    "message-long": "a message in it is too large",
    "secret-left": "a secret stands in it where none is expected",
}
