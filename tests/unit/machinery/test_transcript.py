"""The reader of the manual's command blocks, on which the tests of the tutorial and the recipes rely."""

import pytest

from tests.machines.installation.guide import DOCS
from tests.machines.transcript import BOTH, Block, find_missing_line, read_transcript

PAGE = """# Title
## Install
On both nodes:
```sh
# a comment, not a heading
apt-get install x
```
```toml
key = 1
```
## Look
It runs on `n2`. On `n1`, run:
```sh
crm status
```

```text
Online: [ n1 n2 ]
```
1. Then:
   ```sh
   true
   ```
   This is not its output:
   ```text
   other
   ```
"""


def test_a_block_has_its_heading_machine_and_output():
    assert read_transcript(PAGE) == [
        Block(heading="Install", machine=BOTH, script="# a comment, not a heading\napt-get install x\n", output=""),
        Block(heading="Look", machine="n1", script="crm status\n", output="Online: [ n1 n2 ]\n"),
        Block(heading="Look", machine="n1", script="true\n", output=""),
    ]


def test_the_uninstallation_removes_the_package_from_both_nodes():
    blocks = read_transcript((DOCS / "setup/install.md").read_text())
    assert [block.machine for block in blocks if block.heading == "Uninstall"] == ["n1", BOTH]


@pytest.mark.parametrize(
    ("documented", "missing"),
    [
        ("Tue Dec  1 10:00:00 took 1.5 s\n...\ndb: Started n1", None),
        ("... took ...\ndb:   Started ...", None),
        ("db: Started n2", "db: Started n2"),
        ("db: Started", "db: Started"),
        ("db: Started n1\nunrelated", "unrelated"),
    ],
)
def test_only_numbers_dates_and_spacing_may_differ(documented, missing):
    printed = "Fri Jan 22 03:12:07 took 12 s\nunrelated\n  db:\tStarted n1\n"
    assert find_missing_line(documented, printed) == missing
