"""Interprets the scripts, processes, files and interfaces that instances and sync groups track."""

from __future__ import annotations

import math

from quorate.model.cib.imported import IS_FILE_ZERO
from quorate.model.files.keepalived import Statement
from quorate.model.sentences import say
from quorate.model.text.patterns import lazy_pattern

from .commands import split_command
from .defaults import Defaults
from .differences import Grade
from .keywords import TRACK_KEYWORDS
from .roles import WATCH_INTERVAL_S, Check, Command, Track
from .statements import SECONDS_MAX, Remarks, argument, children, entries, last_child, milliseconds, whole_number

_FRACTION = lazy_pattern(r"[0-9]{0,3}\.0*[1-9][0-9]*")
_SCRIPT_SECONDS_MIN = 0.1  # The agent needs about this long to start a script.

# The list that can refer to each kind of definition.
DEFINITIONS = {
    "vrrp_script": "track_script",
    "vrrp_track_process": "track_process",
    "track_file": "track_file",
    "vrrp_track_file": "track_file",
}
_WEIGHTS = range(-254, 255)
_SCRIPT_WEIGHTS = range(-(2**31), 2**31)  # keepalived complains about a large weight in vrrp_script, but uses it.


class Definitions:
    """The checks that are defined so far. keepalived ignores a reference to a later one."""

    def __init__(self, defaults: Defaults, remarks: Remarks) -> None:
        self._defaults, self._remarks = defaults, remarks
        self._sections: dict[tuple[str, str], Statement] = {}
        self._tracks: dict[tuple[str, str], Track | None] = {}

    def define(self, section: Statement) -> None:
        key = (DEFINITIONS[section.words[0]], argument(section))
        if key in self._sections:
            self._remarks.add_ignored(section, section.words)
        else:
            self._sections[key] = section

    def tracks_of(self, section: Statement) -> list[Track]:
        """Return what an instance or a sync group tracks. Raises MigrationError."""
        tracks: dict[tuple[str, str], Track] = {}
        for keyword in TRACK_KEYWORDS:
            for entry in entries(section, keyword):
                key, options = (keyword, entry.words[0]), entry.words[1:]
                if key in tracks or (options and (options[0] != "weight" or len(options) == 1)):
                    self._remarks.add_ignored(entry, entry.words)
                elif (track := self._look_up(key, entry)) is not None:
                    track = self._with_weight(track, entry, options[1:], _WEIGHTS)
                    tracks[key] = self._as_file_track(track, entry) if keyword == "track_file" else track
        return list(tracks.values())

    def _look_up(self, key: tuple[str, str], entry: Statement) -> Track | None:
        keyword, name = key
        if keyword == "track_interface":
            return Track(check=Check(name=name, interface=name))
        if key not in self._sections:
            self._remarks.add(entry, say("conversion.undefined-check", name=name))
            return None
        if key not in self._tracks:
            self._tracks[key] = self._interpret(keyword, self._sections[key])
        return self._tracks[key]

    def _interpret(self, keyword: str, section: Statement) -> Track | None:
        subject = last_child(section, "script") or next(iter(children(section, "process", "file")), None)
        if subject is None:
            self._remarks.add_ignored(section, section.words)
            return None
        if keyword == "track_script":
            check = self._script_check(section, subject)
        elif keyword == "track_process":
            check = self._process_check(section, subject)
        else:
            command = Command(words=("/bin/sh", "-c", IS_FILE_ZERO, argument(subject)), user="root")
            check = Check(name=section.words[1], command=command, timeout_s=10)
        if check is None:
            return None
        track, weight = Track(check=check, weight=int(keyword == "track_file")), last_child(section, "weight")
        valid = _SCRIPT_WEIGHTS if keyword == "track_script" else _WEIGHTS
        return self._with_weight(track, weight, weight.words[1:], valid) if weight else track

    def _script_check(self, section: Statement, script: Statement) -> Check | None:
        words, rest = split_command(script, self._remarks)
        if not words:
            return None
        if rest:
            self._remarks.add(script, say("conversion.unquoted", words=" ".join(rest)))
        interval_s = self._seconds(section, "interval", 1)
        return Check(
            name=section.words[1],
            command=Command(words=words, user=self._defaults.user(section)),
            interval_s=interval_s,
            timeout_s=self._seconds(section, "timeout", max(1, interval_s)),
            rise=self._count(section, "rise", 1),
            fall=self._count(section, "fall", 1),
            is_secure=self._defaults.is_secure,
        )

    def _process_check(self, section: Statement, process: Statement) -> Check | None:
        has_options = children(section, "param_match", "full_command", "quorum_max") or len(process.words) > 2
        if has_options or self._count(section, "quorum", 1) != 1:
            self._remarks.add(section, say("conversion.process-left-out", name=section.words[1]), Grade.LOSES_FAILOVER)
            return None
        rise_ms, fall_ms = (
            milliseconds(last_child(section, "delay", keyword), range(3_600_001), 0, self._remarks)
            for keyword in ("fork_delay", "terminate_delay")
        )
        rise, fall = (1 + math.ceil(delay_ms / 1000 / WATCH_INTERVAL_S) for delay_ms in (rise_ms, fall_ms))
        return Check(name=section.words[1], process=argument(process), rise=rise, fall=fall)

    def _as_file_track(self, track: Track, entry: Statement) -> Track:
        """keepalived adds the file's number times the weight. The check only tells whether that number is 0."""
        if not track.weight:
            return track
        self._remarks.add(entry, say("conversion.file-weight", keyword=track.check.name), Grade.LOSES_FAILOVER)
        change = -track.weight if track.is_reversed else track.weight
        return Track(check=track.check, weight=0 if change == _WEIGHTS[0] else -abs(change), is_reversed=change > 0)

    def _with_weight(self, track: Track, statement: Statement, words: list[str], valid: range) -> Track:
        """Apply the words `NUMBER [reverse|noreverse]`, if there are any."""
        if not words:
            return track
        direction = {"reverse": True, "noreverse": False}.get(words[1]) if words[1:] else track.is_reversed
        if direction is None:
            self._remarks.add_ignored(statement, words[1:])
        return Track(
            check=track.check,
            weight=whole_number(statement, words[0], valid, track.weight, self._remarks),
            is_reversed=track.is_reversed if direction is None else direction,
        )

    def _seconds(self, section: Statement, keyword: str, default: float) -> float:
        """Return a time of a script. Only recent versions of keepalived obey a fraction, so it gets a remark."""
        option = last_child(section, keyword)
        if option is None:
            return default
        if not _FRACTION.fullmatch(argument(option)):
            return self._count(section, keyword, math.ceil(default))
        seconds = max(_SCRIPT_SECONDS_MIN, round(float(argument(option)), 3))
        self._remarks.add(option, say("conversion.fraction", seconds=f"{seconds:g}"))
        return seconds

    def _count(self, section: Statement, keyword: str, default: int) -> int:
        option = last_child(section, keyword)
        if option is None:
            return default
        count = whole_number(option, argument(option), range(2**31), default, self._remarks)
        return max(1, min(count, SECONDS_MAX))
