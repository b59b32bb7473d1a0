"""Test that any untrusted name resolves to a file inside its directory, or to nothing."""

from __future__ import annotations

import posixpath

from hypothesis import given
from hypothesis import strategies as st

from quorate.model.agents.programs import AgentDirectories, NoSuchAgent, find_program, plugin_path, search_path
from quorate.model.files import is_contained_path, is_plain_file_name

CLASSES = ("ocf", "lsb", "service", "systemd", "stonith", "heartbeat", "")
FOLDERS = AgentDirectories(ocf=("/ocf/resource.d", "/own/agents"), fence=("/own/fence", "/usr/sbin"), lsb="/etc/init.d")
TEXT = st.one_of(
    st.text(), st.text("./x_fence\0\n", max_size=12), st.from_regex(r"(\.\./|/|fence_x|x){1,5}", fullmatch=True)
)


@given(agent_class=st.sampled_from(CLASSES), provider=st.none() | TEXT, name=TEXT)
def test_an_agent_is_inside_an_agent_directory(agent_class: str, provider: str | None, name: str) -> None:
    try:
        path = find_program(FOLDERS, agent_class, provider, name, lambda path: True)
    except NoSuchAgent:
        return
    assert posixpath.normpath(path) == path and "\0" not in path
    directory, _, file = path.rpartition("/")
    assert file == name and directory in search_path(FOLDERS, agent_class, provider)
    above = directory.rpartition("/")[0] if agent_class == "ocf" else directory
    assert above in {"ocf": FOLDERS.ocf, "stonith": FOLDERS.fence}.get(agent_class, (FOLDERS.lsb,))
    assert agent_class != "stonith" or name.startswith("fence_")


@given(TEXT)
def test_a_file_is_inside_its_directory(text: str) -> None:
    path = f"/folder/{text}"
    if is_contained_path(text):
        assert posixpath.normpath(path) == path and "\0" not in text
    assert is_plain_file_name(text) == (is_contained_path(text) and "/" not in text)
    assert (plugin := plugin_path(text)) is None or posixpath.normpath(plugin) == plugin
