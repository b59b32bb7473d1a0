"""The store's identity, image and journal survive a power cut, which never looks like damage."""

from __future__ import annotations

from contextlib import closing

import pytest

from quorate.model.store.entries import EntryRecord, StoreSnapshot
from quorate.store.files import StoreFiles, StoreFileWriter
from tests.power_cuts import assert_durable, kill_at_flush, mount, read_file


def test_images_and_journals(tmp_path):
    def write(root):
        yield StoreSnapshot().store_id, ()
        with closing(StoreFileWriter(root / "store", StoreFiles(root / "store").image_number)) as writer:
            for number in (1, 2):
                writer.replace(StoreSnapshot(store_id=number), number)
                yield number, ()
                writer.append([EntryRecord(1, b"one")])
                yield number, (b"one",)
                writer.append([EntryRecord(2, b"two")])
                yield number, (b"one", b"two")

    def read(root):
        files = StoreFiles(root / "store")
        assert not files.damaged_path
        return files.image.store_id, files.image.tail

    assert_durable("store/files.py", tmp_path, write, read)


def test_the_identity_of_a_disk_that_replaces_a_damaged_one(tmp_path):
    with mount(tmp_path) as disk:
        StoreFiles(disk.root / "store")
        (disk.root / "store/disk").write_text("damaged")
        assert StoreFiles(disk.root / "store").disk_id == StoreFiles(disk.copy_flushed() / "store").disk_id


def test_a_torn_record_stays_cut_off(tmp_path):
    def write(root):
        StoreFileWriter(root, StoreFiles(root).image_number).replace(StoreSnapshot(), 1)
        (root / "journal-1").write_bytes(b"torn")
        yield b"torn"
        StoreFiles(root)
        yield b""

    assert_durable("store/files.py", tmp_path, write, lambda root: read_file(root / "journal-1"))


@pytest.mark.parametrize("flush_number", range(2, 11))
def test_what_is_loaded_after_a_kill_is_durable(tmp_path, flush_number):
    with mount(tmp_path) as disk:
        with kill_at_flush(flush_number), closing(StoreFileWriter(disk.root / "store", 0)) as writer:
            StoreFiles(disk.root / "store")
            writer.replace(StoreSnapshot(store_id=1), 1)
            writer.append([EntryRecord(1, b"one")])
            writer.replace(StoreSnapshot(store_id=2), 2)
        loaded = StoreFiles(disk.root / "store")
        for image in disk.list_images():
            files = StoreFiles(disk.restore(image) / "store")
            assert (files.disk_id, files.image) == (loaded.disk_id, loaded.image)
