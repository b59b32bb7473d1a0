"""Output that `make demo-drbd` has recorded from DRBD 8.4.11, and the settings in it."""

from quorate.model.drbd import DrbdSettings
from tests import REPO_ROOT

RECORDED = REPO_ROOT / "tests/golden/drbd"
DUMP = (RECORDED / "dump.xml").read_bytes()
FENCED = DrbdSettings(fencing_policy="resource-only", has_fence_handler=True, minors=(0,))
