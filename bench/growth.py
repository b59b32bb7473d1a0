"""Large changes and long scripts: `python -m bench.growth [--repeat N]`.

Each is measured at a size and at four times that: where the time grows with the size, the second figure is four times the first. All are
seconds of processor time, which do not depend on what else the machine does. Judging and applying a change is what each manager does with
it; a script is loaded by a whole process into a configuration in a file. Nothing here needs root.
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
    """With eight attributes each."""
    made = (
        f'<primitive id="r{n}" class="ocf" provider="pacemaker" type="Dummy"><meta_attributes id="r{n}-m">'
        f'<nvpair id="r{n}-t" name="target-role" value="{value}"/></meta_attributes></primitive>'
        for n in range(count)
    )
    return f"<resources>{''.join(made)}</resources>"


def crowded(count: int) -> tuple[str, str, str]:
    """(what is there, the kind of the change, the change): one element with so many attributes, which is refused."""
    pairs = " ".join(f'a{n}="1"' for n in range(count))
    return "<resources/>", "modify", f'<resources><primitive id="r0" {pairs}/></resources>'


def created(count: int) -> tuple[str, str, str]:
    return "<resources/>", "modify", resources(count // 8, "Started")


def patched(count: int) -> tuple[str, str, str]:
    path = "/cib/configuration/resources/primitive[@id='r{0}']/meta_attributes[@id='r{0}-m']/nvpair[@id='r{0}-t']"
    listing = '<change-list><change-attr name="value" operation="set" value="Stopped"/></change-list>'
    made = "".join(f'<change operation="modify" path="{path.format(n)}">{listing}</change>' for n in range(count))
    return resources(count, "Started"), "patch", f'<diff format="2">{made}</diff>'


def change_s(present: str, kind: str, xml: str) -> float:
    cib = Cib.parse(EMPTY.replace("<resources/>", present).encode())
    section = None if kind == "patch" else "resources"
    entry = Change(
        request="r",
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
    settled = changes.prepare_for_log(cib, entry)
    if isinstance(settled, Change):
        outcome = apply_guarded(cib, cib_operation_for(settled))
        assert outcome.rc == 0, outcome.message
    return time.process_time() - began


def script_s(lines: int) -> float:
    with tempfile.TemporaryDirectory() as folder:
        cib, script = Path(folder, "cib.xml"), Path(folder, "script.crm")
        cib.write_text(EMPTY)
        pair = "primitive r{0} ocf:pacemaker:Dummy op monitor interval=10s\nlocation l{0} r{0} 10: n1\n"
        script.write_text("".join(pair.format(n) for n in range(lines // 2)))
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        command = [str(Path(sys.executable).with_name("crm")), "configure", "load", "update", str(script)]
        subprocess.run(command, env={**os.environ, "CIB_file": str(cib)}, capture_output=True, check=True)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


MEASURED: tuple[tuple[str, int, Callable[[int], float], float | None], ...] = (
    ("one element with {} attributes, refused", 25_000, lambda count: change_s(*crowded(count)), 1.0),
    ("new resources with {} attributes together", 25_000, lambda count: change_s(*created(count)), None),
    ("a patch set with {} changes of a value", 2_500, lambda count: change_s(*patched(count)), None),
    ("crm configure load update, {} lines", 12_500, script_s, 30.0),
)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--repeat", type=int, default=3)
    repeat = parser.parse_args().repeat
    for name, size, measure, bar in MEASURED:
        for count in (size, TIMES * size):
            samples = tuple(measure(count) for _ in range(repeat))
            figure = Figure(name=name.format(f"{count:,}"), unit="s", samples=samples, method="processor time", bar=bar)
            print(figure.text(against_bar=True), flush=True)


if __name__ == "__main__":
    main()
