"""Tests of crm_error: exit codes, return codes and legacy error numbers."""

from __future__ import annotations

import pytest

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation


@pytest.mark.parametrize(
    ("args", "said"),
    [
        (["-n", "203"], "pcmk_err_schema_validation - Update does not conform to the configured schema\n"),
        (["-n", "--", "-203"], "pcmk_err_schema_validation - Update does not conform to the configured schema\n"),
        (["-n", "13"], "EACCES - Permission denied\n"),
        (["-n", "--rc", "--", "-1017"], "pcmk_rc_no_quorum - Operation requires quorum\n"),
        (["-n", "--rc", "--", "-5000"], "Unknown - Error\n"),
        (["-n", "--exit", "105"], "CRM_EX_NOSUCH - No such object\n"),
        (["-n", "--exit", "--", "-105"], "CRM_EX_UNKNOWN - Unknown exit status\n"),
    ],
)
def test_each_kind_of_number_has_its_own_meanings(args: list[str], said: str) -> None:
    call, out, err = capturing_invocation("crm_error", *args)
    assert pacemaker_commands.execute(call) == 0, err.getvalue()
    assert out.getvalue() == said


def test_a_list_has_all_numbers_of_its_kind_in_order() -> None:
    for kind, some in (([], {0, 1, 201, 217}), (["--rc"], {-1039, -1001, 0, 1}), (["--exit"], {0, 105, 193})):
        call, out, _ = capturing_invocation("crm_error", "--list", *kind)
        assert pacemaker_commands.execute(call) == 0
        numbers = [int(line.partition(":")[0]) for line in out.getvalue().splitlines()]
        assert numbers == sorted(set(numbers))
        assert some <= set(numbers)


@pytest.mark.parametrize("word", ["5x", "", "1" * 40, "٣"])
def test_a_non_numeric_code_is_refused(word: str) -> None:
    call, out, err = capturing_invocation("crm_error", word)
    assert pacemaker_commands.execute(call) == 64
    assert "must be a whole number" in err.getvalue()
    assert not out.getvalue()
