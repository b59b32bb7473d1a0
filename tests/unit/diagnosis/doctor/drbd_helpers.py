"""Output that `make soak ONLY=drbd PART=scripted` has recorded from DRBD 8.4.11, and the settings in it."""

from quorate.model.cib import Cib
from quorate.model.storage.drbd import DrbdSettings
from tests import REPO_ROOT

RECORDED = REPO_ROOT / "tests/golden/drbd"
DUMP = (RECORDED / "dump.xml").read_bytes()
FENCED = DrbdSettings(fencing_policy="resource-only", has_fence_handler=True, has_drbd8_handler=True, minors=(0,))
BAN = "drbd-fence-by-handler-data-drbd-clone"


def recorded_cib(
    *, is_banned: bool = False, score: str | None = "10000", is_primary_lost: bool = False, **parameters: str
) -> Cib:
    """Return the recorded CIB, in which c2 is the primary. `score` is that of c1, and `parameters` are the agent's."""
    root = Cib.parse((RECORDED / ("banned.cib.xml" if is_banned else "in-sync.cib.xml")).read_bytes()).root
    (pair,) = root.iterfind(".//nvpair[@id='status-1-master-drbd']")
    pair.attrib.update({"name": "unrelated"} if score is None else {"value": score})
    (agent_parameters,) = root.iterfind(".//primitive[@id='drbd']/instance_attributes")
    for name, value in parameters.items():
        agent_parameters.append(root.makeelement("nvpair", id=f"drbd-{name}", name=name, value=value))
    if is_primary_lost:
        (state,) = root.iterfind("status/node_state[@uname='c2']")
        state[:] = []
        state.attrib.update({"in_ccm": "false", "crmd": "offline", "join": "down", "expected": "down"})
    return Cib(root)
