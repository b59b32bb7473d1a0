"""The command line that the history stores contains no secret, in any position."""

from __future__ import annotations

import pytest

from quorate.model.masking.masks import COMMAND_LINE_CHARACTERS_MAX, mask_command_line


@pytest.mark.parametrize(
    ("words", "kept"),
    [
        ("crm|configure|primitive|web|apache|params|port=80", "crm configure primitive web apache params port=80"),
        (
            "crm|configure|primitive|f|params|passwd=hush|ip=::1",
            "crm configure primitive f params passwd=****** ip=::1",
        ),
        ("crm|configure|primitive f stonith:fence_apc params passwd=hush login=me", None),
        ("crm|configure|primitive f stonith:fence_apc params passwd='hush hush' login=me", None),
        ("crm_resource|-r|f|-p|passwd|-v|hush", "crm_resource ******"),
        ("crm_resource|-v|hush|--parameter=passwd", "crm_resource ******"),
        ("crm_resource|-v|hush|-ppasswd", "crm_resource ******"),
        ("/usr/sbin/cibsecret|set|f|login|hush", "cibsecret ******"),
        ('cibadmin|-M|-X|<nvpair id="a" name="passwd" value="hush"/>', None),
        ("cibadmin|-M|--xml-text=<nvpair id='a' value='hush' name='passwd'/>", None),
        ("crm|resource|param|f|set|passwd|hush", "crm ******"),
        ("crm|node|attribute|n1|set|rack|a b", "crm node attribute n1 set rack 'a b'"),
    ],
)
def test_the_command_is_kept_without_its_secrets(words: str, kept: str | None) -> None:
    name, *args = words.split("|")
    text = mask_command_line(name, args)
    assert "hush" not in text
    assert kept is None or text == kept


def test_a_long_command_line_is_cut() -> None:
    assert len(mask_command_line("crm", ["x" * 10_000])) == COMMAND_LINE_CHARACTERS_MAX
