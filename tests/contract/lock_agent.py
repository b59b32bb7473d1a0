"""The lock agent and its exit codes."""

from pathlib import Path
from types import ModuleType

AGENT = Path(__file__).resolve().parents[2] / "agents/resource/quorate/lock"


SUCCESS, GENERIC, PERM, INSTALLED, CONFIGURED, NOT_RUNNING = 0, 1, 4, 5, 6, 7


def load_agent() -> ModuleType:
    """Load the agent as a module in this process."""
    module = ModuleType("lock_agent")
    module.__file__ = str(AGENT)
    exec(compile(AGENT.read_text(), str(AGENT), "exec"), module.__dict__)
    return module
