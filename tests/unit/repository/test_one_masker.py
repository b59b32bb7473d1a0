"""All output masks secrets with `quorate.model.masking.masks`. A second masker fails here."""

from __future__ import annotations

import re

import pytest

from tests import REPO_ROOT

SOURCE = REPO_ROOT / "src/quorate"
SIGN = re.compile(
    r"""["'](?:\*{3,}|<?(?i:redacted)>?)["']"""  # a mask of its own
    r"|mask_urls|find_option_passwords"  # only a part of the masker
    r"|\.(?:sub|replace)\(.*, (?:MASKED|HIDDEN)\b"
    r"|(?:lazy_pattern|re\.compile|re\.sub)\(\s*r?f?[\"'].*passw"
)
FILES_BY_REASON = {
    "the masker": "model/masking/masks.py model/masking/masked_options.py model/masking/masked_urls.py model/secrets.py",
    "its rules for text that is loaded again, and for agents": "model/masking/passwords.py model/masking/agent_output.py",
    "recognizes the mask in Pacemaker's reports": "core/scheduler/cluster/digests.py",
    "reads whether sshd accepts passwords, and masks nothing": "host/readiness/logins.py",
    "masks one URL, and is imported by the supervisors of earlier releases": "host/arbiters/http.py",
}


def test_there_is_no_other_masker() -> None:
    maskers = {str(path.relative_to(SOURCE)) for path in SOURCE.rglob("*.py") if SIGN.search(path.read_text())}
    assert maskers - {name for files in FILES_BY_REASON.values() for name in files.split()} == set()


@pytest.mark.parametrize(
    "source", ['MASK = "***"', "mask_urls(line)", "text.replace(value, MASKED)", 're.sub(r"password=.*", "", text)']
)
def test_a_second_masker_is_recognized(source: str) -> None:
    assert SIGN.search(source)
