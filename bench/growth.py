"""Measure how the cost of large changes and long scripts grows with their size.

Usage: `python -m bench.growth [--repeat N]`

Each case is measured at one size and at four times that size, so linear growth shows as a factor of four. All figures
are CPU seconds, which do not depend on other load. A change is validated and applied as each manager would do it. A
script is loaded into a CIB file by a separate `crm` process. Root is not needed.
"""

from __future__ import annotations

import argparse
import os
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from bench.figures import Figure
from quorate.core.access import changes
from quorate.core.replication.apply import cib_operation_for
from quorate.core.replication.guard import apply_guarded
from quorate.model.cib import Cib
from quorate.model.entries import Change

TIMES = 4
EMPTY = (
    '<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0"><configuration><crm_config><cluster_property_set id="o">'
    '<nvpair id="o1" name="stonith-enabled" value="false"/></cluster_property_set></crm_config><nodes><node id="1" uname="n1"/></nodes>'
    "<resources/><constraints/></configuration><status/></cib>"
)


def resources(count: int, value: str) -> str:
    """Return a resources section with `count` primitives, each of which has eight XML attributes."""
    elements = (
        f'<primitive id="r{n}" class="ocf" provider="pacemaker" type="Dummy"><meta_attributes id="r{n}-m">'
        f'<nvpair id="r{n}-t" name="target-role" value="{value}"/></meta_attributes></primitive>'
        for n in range(count)
    )
    return f"<resources>{''.join(elements)}</resources>"


def crowded_element_case(count: int) -> tuple[str, str, str]:
    """Return (existing resources, kind of change, change) for one element with `count` attributes, which is refused."""
    pairs = " ".join(f'a{n}="1"' for n in range(count))
    return "<resources/>", "modify", f'<resources><primitive id="r0" {pairs}/></resources>'


def new_resources_case(count: int) -> tuple[str, str, str]:
    return "<resources/>", "modify", resources(count // 8, "Started")


def patch_case(count: int) -> tuple[str, str, str]:
    path = "/cib/configuration/resources/primitive[@id='r{0}']/meta_attributes[@id='r{0}-m']/nvpair[@id='r{0}-t']"
    listing = '<change-list><change-attr name="value" operation="set" value="Stopped"/></change-list>'
    elements = "".join(f'<change operation="modify" path="{path.format(n)}">{listing}</change>' for n in range(count))
    return resources(count, "Started"), "patch", f'<diff format="2">{elements}</diff>'


def change_s(existing: str, kind: str, xml: str) -> float:
    cib = Cib.parse(EMPTY.replace("<resources/>", existing).encode())
    section = None if kind == "patch" else "resources"
    entry = Change(
        request_id="r",
        origin="n1",
        client="bench",
        user="root",
        kind=kind,
        section=section,
        xml=xml.encode(),
        allow_create=True,
        at=1,
    )
    began = time.process_time()
    prepared = changes.prepare_for_log(cib, entry)
    if isinstance(prepared, Change):
        outcome = apply_guarded(cib, cib_operation_for(prepared))
        assert outcome.rc == 0, outcome.message
    return time.process_time() - began


def script_s(lines: int) -> float:
    with tempfile.TemporaryDirectory() as directory:
        cib, script = Path(directory, "cib.xml"), Path(directory, "script.crm")
        cib.write_text(EMPTY)
        pair = "primitive r{0} ocf:pacemaker:Dummy op monitor interval=10s\nlocation l{0} r{0} 10: n1\n"
        script.write_text("".join(pair.format(n) for n in range(lines // 2)))
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        command = [str(Path(sys.executable).with_name("crm")), "configure", "load", "update", str(script)]
        subprocess.run(command, env={**os.environ, "CIB_file": str(cib)}, capture_output=True, check=True)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


CASES: tuple[tuple[str, int, Callable[[int], float], float | None], ...] = (
    ("one element with {} attributes, refused", 25_000, lambda count: change_s(*crowded_element_case(count)), 1.0),
    ("new resources with {} attributes together", 25_000, lambda count: change_s(*new_resources_case(count)), None),
    ("a patch set with {} changes of a value", 2_500, lambda count: change_s(*patch_case(count)), None),
    ("crm configure load update, {} lines", 12_500, script_s, 30.0),
)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--repeat", type=int, default=3)
    repeat = parser.parse_args().repeat
    has_missed = False
    for name, size, measure, bar in CASES:
        for count in (size, TIMES * size):
            samples = tuple(measure(count) for _ in range(repeat))
            figure = Figure(name=name.format(f"{count:,}"), unit="s", samples=samples, method="CPU time", bar=bar)
            print(figure.text(against_bar=True), flush=True)
            has_missed |= figure.is_missed
    return 1 if has_missed else 0


if __name__ == "__main__":
    sys.exit(main())
