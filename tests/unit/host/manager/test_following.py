"""A settings file that a person edited is reported to the core, but one that the cluster wrote is not."""

import asyncio

from quorate.core import effects, events
from quorate.host import places
from quorate.host.manager import settings_follower
from quorate.host.state import kept_settings
from quorate.host.state.wanted_engine import FILE_NAME
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.settings.changes import set_options
from tests.waiting import PATIENCE_SECONDS, async_until

TEXT = 'cluster = "web"\nnode = "n1"\nstate_dir = "{0}"\nrun_dir = "{0}/run"\n[[nodes]]\nname = "n1"\nid = 1\n'


def test_only_what_a_person_has_written_is_a_proposal(tmp_path, monkeypatch):
    monkeypatch.delenv("QUORATE_RUN", raising=False)
    monkeypatch.setattr(settings_follower, "POLL_INTERVAL_SECONDS", 0.005)
    config = tmp_path / "quorate.toml"
    config.write_text(TEXT.format(tmp_path))
    chosen = places.load_settings(config)
    first = AgreedSettings.from_settings(chosen)
    kept_settings.store_agreed_settings(tmp_path, first)
    posted: list[events.Outer] = []

    async def live() -> None:
        worked: asyncio.Queue[int] = asyncio.Queue()
        follower = settings_follower.SettingsFollower(
            str(config),
            places.places(chosen),
            lambda by: worked.put_nowait(by.token_ms),
            posted.append,
            lambda *_: None,
        )
        async with asyncio.timeout(PATIENCE_SECONDS):
            for ms in range(2000, 2040):  # some polls fall between the file write and the next settings
                follower.store_settings(set_options(first, {"token_ms": str(ms)}))
                assert await worked.get() == ms
                await asyncio.sleep(0.005)
            assert posted == []
            config.write_text(config.read_text().replace("2039", "700"))
            await async_until(lambda: posted)
        await follower.close()

    asyncio.run(live())
    assert [event.file_settings.token_ms for event in posted if isinstance(event, events.SettingsFileChanged)] == [700]


def test_a_file_edited_before_the_start_is_reported(tmp_path, monkeypatch):
    monkeypatch.delenv("QUORATE_RUN", raising=False)
    monkeypatch.setattr(settings_follower, "POLL_INTERVAL_SECONDS", 0.005)
    config = tmp_path / "quorate.toml"
    config.write_text(TEXT.format(tmp_path))
    chosen = places.load_settings(config)
    kept_settings.store_agreed_settings(tmp_path, AgreedSettings.from_settings(chosen))
    config.write_text("token_ms = 700\n" + TEXT.format(tmp_path))
    posted: list[events.Outer] = []

    async def live() -> None:
        follower = settings_follower.SettingsFollower(
            str(config), places.places(chosen), lambda by: None, posted.append, lambda *_: None
        )
        config.write_text(TEXT.format(tmp_path))
        await async_until(lambda: posted)
        await follower.close()

    asyncio.run(live())
    assert posted == [events.SettingsFileChanged(file_settings=AgreedSettings.from_settings(chosen))]


def test_the_engine_changes_only_after_the_switch_is_recorded_on_disk(tmp_path, monkeypatch):
    monkeypatch.delenv("QUORATE_RUN", raising=False)
    config = tmp_path / "quorate.toml"
    config.write_text(TEXT.format(tmp_path))
    where = places.places(places.load_settings(config))
    where.run.mkdir()
    between, problems = ("heartbeat", "corosync"), []

    async def switch(engine: str, open_: tuple[str, ...]) -> None:
        follower = settings_follower.SettingsFollower(
            str(config), where, lambda by: None, lambda event: None, lambda *told: problems.append(told)
        )
        follower.switch_engine(effects.SwitchEngine(engine=engine, at=1, engine_change=open_))
        await follower.close()

    asyncio.run(switch("corosync", between))
    assert (kept_settings.load_engine_switch(where.state_dir), problems) == (between, [])
    assert b"corosync" in (where.run / FILE_NAME).read_bytes()
    asyncio.run(switch("corosync", ()))
    assert kept_settings.load_engine_switch(where.state_dir) == ()
    (where.state_dir / kept_settings.ENGINE_SWITCH_FILE).mkdir()  # makes the write fail
    (where.run / FILE_NAME).unlink()
    asyncio.run(switch("heartbeat", between))
    assert [severity for severity, *_ in problems] == ["error"] and not (where.run / FILE_NAME).exists()


def test_a_damaged_engine_switch_file_is_ignored(tmp_path):
    for text in (b"", b"heartbeat", b"heartbeat heartbeat", b"\xff\x00 corosync"):
        (tmp_path / kept_settings.ENGINE_SWITCH_FILE).write_bytes(text)
        assert kept_settings.load_engine_switch(tmp_path) == ()


def test_a_change_of_the_engine_stays_open_while_the_disk_lacks_what_was_agreed(tmp_path, monkeypatch):
    monkeypatch.delenv("QUORATE_RUN", raising=False)
    config = tmp_path / "quorate.toml"
    config.write_text(TEXT.format(tmp_path))
    chosen = places.load_settings(config)
    where = places.places(chosen)
    where.run.mkdir()
    between, problems = ("heartbeat", "corosync"), []

    async def agree() -> None:
        follower = settings_follower.SettingsFollower(
            str(config), where, lambda by: None, lambda event: None, lambda *told: problems.append(told[1])
        )
        follower.switch_engine(effects.SwitchEngine(engine="corosync", at=1, engine_change=between))
        follower.store_settings(AgreedSettings.from_settings(chosen))
        follower.switch_engine(effects.SwitchEngine(engine="corosync", at=1))
        await follower.close()

    obstacle = where.state_dir / kept_settings.AGREED_SETTINGS_FILE
    obstacle.mkdir()
    asyncio.run(agree())
    assert kept_settings.load_engine_switch(where.state_dir) == between and problems[-1] == "settings-not-kept"
    obstacle.rmdir()
    asyncio.run(agree())
    assert kept_settings.load_engine_switch(where.state_dir) == ()
