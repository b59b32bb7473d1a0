"""Test that after any sequence of changes, quorate.toml has exactly the agreed settings and keeps its local ones."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from quorate.model.settings import Settings
from quorate.model.settings import changes as change
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.settings.raw import SettingsChangeError
from quorate.model.settings.text import format_shared_part, update_settings_text

FILE = """\
cluster = "demo"  # ours
node = "n1"
log_file = "/var/log/q"  # its own
[[nodes]]
name = "n1"

[[links]]
name = "net0"
kind = "udp"
addresses = { n1 = "10.0.0.1" }
[watchdog]
device = "/dev/watchdog"
"""
names = st.sampled_from(["n1", "n2", "n3", "a-b", "x.y"])
places = st.integers(1, 6)
LOCK = {"url": "https://lock:1", "token_file": "/t"}


def ends(agreed: AgreedSettings, network: int) -> dict[str, str]:
    return {node.name: f"10.9.{network}.{node.id % 250 + 1}" for node in agreed.nodes}


changes = st.one_of(
    st.builds(
        lambda name, at: lambda a: change.add_node(a, name, [f"10.{n}.0.{at}" for n, _ in enumerate(a.links)]),
        names,
        places,
    ),
    st.builds(lambda name: lambda a: change.remove_node(a, name), names),
    st.builds(lambda name, other: lambda a: change.rename_node(a, name, other), names, names),
    st.builds(lambda name, at: lambda a: change.change_link(a, "net0", {name: f"10.0.0.{at}"}, {}), names, places),
    st.builds(lambda port: lambda a: change.add_link(a, f"p{port}", ends(a, port), {"port": f"540{port}"}), places),
    st.builds(lambda port: lambda a: change.remove_link(a, f"p{port}"), places),
    st.builds(lambda ms: lambda a: change.set_options(a, {"token_ms": f"{ms}000"}), places),
    st.just(lambda a: change.add_arbiter(a, "office", "lock", LOCK)),
    st.just(lambda a: change.change_arbiter(a, "office", {"insecure": "true"})),
    st.just(lambda a: change.remove_arbiter(a, "office")),
)


@given(st.lists(changes, max_size=12))
def test_the_file_follows_every_change(steps):
    text = FILE
    agreed = AgreedSettings.from_settings(Settings.parse(text, ""))
    for step in steps:
        try:
            following = step(agreed)
        except SettingsChangeError:
            continue
        is_gone = following.name_of(Settings.parse(text, "").node_id) is None
        if is_gone:
            continue  # a removed node's file is no longer written
        agreed, text = following, update_settings_text(text, following)
        parsed = Settings.parse(text, "")
        assert AgreedSettings.from_settings(parsed) == agreed
        assert (parsed.log_file, parsed.watchdog.device) == ("/var/log/q", "/dev/watchdog")
        assert "# ours" in text and "# its own" in text
        shared = f'node = "{parsed.node}"\n[watchdog]\ndevice = "/dev/watchdog"\n'
        head, tables = format_shared_part(agreed).split("\n\n", 1)
        assert AgreedSettings.from_settings(Settings.parse(f"{head}\n{shared}{tables}", "")) == agreed
