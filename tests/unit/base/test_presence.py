"""A file that cannot be examined does not count as absent, in any version of Python."""

import os
from unittest import mock

import pytest

from quorate.base.inherited_token import is_unused
from quorate.base.optional_files import is_present


def test_only_a_missing_file_is_absent(tmp_path):
    (tmp_path / "file").touch()
    assert is_present(tmp_path / "file")
    assert not is_present(tmp_path / "other") and not is_present(tmp_path / "file/below")


def test_an_unreadable_state_directory_is_not_unused(tmp_path):
    with mock.patch.object(os, "stat", side_effect=PermissionError), pytest.raises(PermissionError):
        is_unused(tmp_path)
