"""Remembers what agents print when all is well, so that it is not taken for the cause of a failure."""

from __future__ import annotations

from quorate.model.agents.error_output import LOG_LINES_MAX, candidate_lines, without_timestamp
from quorate.model.bounded import put_bounded

PROBE = "probe"  # This stands for a monitor that has found a resource stopped, as it may.
_RUNS_MAX = 4096


class RoutineOutput:
    """The error output of the last successful run of each operation."""

    def __init__(self) -> None:
        self._line_hashes: dict[tuple[str, str], tuple[int, ...]] = {}  # by resource and operation

    def record_success(self, resource: str, operation: str, errors: str) -> None:
        self._line_hashes.pop((resource, operation), None)
        if errors:
            hashes = tuple({hash(without_timestamp(line)) for line in errors.splitlines()[-LOG_LINES_MAX:]})
            put_bounded(self._line_hashes, (resource, operation), hashes, _RUNS_MAX)

    def filter_failure(self, resource: str, operation: str, errors: str) -> str:
        """Return the lines that neither this operation nor the monitor prints when it succeeds.

        A probe may already have printed why the start would fail, so its lines give way only to logged errors.
        """
        errors = self._remove_lines(resource, "monitor", self._remove_lines(resource, operation, errors))
        new_errors = self._remove_lines(resource, PROBE, errors)
        return new_errors if new_errors != errors and candidate_lines(new_errors)[0] else errors

    def _remove_lines(self, resource: str, operation: str, errors: str) -> str:
        if not (hashes := set(self._line_hashes.get((resource, operation), ()))):
            return errors
        return "".join(f"{line}\n" for line in errors.splitlines() if hash(without_timestamp(line)) not in hashes)
