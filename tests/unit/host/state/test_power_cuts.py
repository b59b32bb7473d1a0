"""The marks and settings in the state directory survive a power cut, and so does their removal."""

from __future__ import annotations

from unittest.mock import Mock

from quorate.base.inherited_token import PATIENT_MARK_FILE
from quorate.host.manager.fencing_record import FencingRecordFile
from quorate.host.places import PlaceError
from quorate.host.state import kept_settings, removal_mark, state_format
from quorate.model.settings.options import ENGINES
from tests.power_cuts import assert_durable, read_file


def test_the_removal_mark(tmp_path):
    def write(root):
        yield False
        for is_removed in (True, False):
            removal_mark.set_removal_mark(root, is_removed=is_removed)
            yield is_removed

    def is_refused(root):
        try:
            removal_mark.refuse_if_removed(root)
        except PlaceError:
            return True
        return False

    assert_durable("host/state/removal_mark.py", tmp_path, write, is_refused)


def test_the_format_is_never_there_without_the_mark_of_a_new_node(tmp_path):
    def write(root):
        yield 0
        state_format.write_format(root)
        yield state_format.FORMAT_WITHOUT_PROMISE
        state_format.set_self_fencing_promise(root, is_bound=True)
        yield state_format.NEWEST_FORMAT

    def read(root):
        number = state_format._stored_format(root)
        assert not number or (root / PATIENT_MARK_FILE).exists()
        return number

    assert_durable("host/state/state_format.py", tmp_path, write, read)


def test_an_engine_switch(tmp_path):
    def write(root):
        yield ()
        for engines in (tuple(ENGINES), ()):
            kept_settings.store_engine_switch(root, engines)
            yield engines

    assert_durable("host/state/kept_settings.py", tmp_path, write, kept_settings.load_engine_switch)


def test_the_settings_file_is_replaced_only_after_its_backup(tmp_path, monkeypatch):
    monkeypatch.setattr(kept_settings, "update_settings_text", lambda *_: "new")

    def write(root):
        (root / "quorate.toml").write_text("old")
        yield b"old", None
        kept_settings.update_config_file(root / "quorate.toml", Mock())
        yield b"new", b"old"

    def read(root):
        return read_file(root / "quorate.toml"), read_file(root / "quorate.toml.old")

    assert_durable("host/state/kept_settings.py", tmp_path, write, read, interim=((b"old", b"old"),))


def test_a_successful_fencing_is_remembered_after_a_power_cut(tmp_path):
    def write(root):
        yield []
        FencingRecordFile(root).on_report("fenced", {"target": "n2", "action": "reboot", "device": "bmc"}, 100)
        yield ["n2"]

    assert_durable("host/manager/fencing_record.py", tmp_path, write, lambda root: [*FencingRecordFile(root)._read()])
