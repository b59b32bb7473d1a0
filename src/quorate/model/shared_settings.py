"""The settings that all nodes share, each declared once. To add one, add a field to `SharedSettings`
(docs/dev/extending.md).

`Settings` (one node's settings) and `AgreedSettings` (the replicated, cluster-wide settings) inherit the fields. The
quorate.toml parser, `quorate set`, the settings digest and the reference page use the declarations. `cluster`, `engine`
and `token_ms` are shared too, but every release has them, so they are declared in `settings/options.py`.
"""

from collections.abc import Callable
from typing import Annotated, Any, get_type_hints

import msgspec


class SharedKey(msgspec.Struct, frozen=True, kw_only=True):
    """The declaration of a shared setting.

    The field itself gives the name, the default and the type: int, bool or str.
    """

    text: str  # for the reference page
    # The rule version that introduced this setting (`model/rule_versions`), or 0 if the floor's release has it. The
    # setting keeps its default until all members support that version.
    rules: int = 0
    minimum: int | None = None
    maximum: int | None = None
    values: tuple[Any, ...] = ()  # empty: any value is allowed
    # Takes the new and the old value, and returns the value to use while the change is still reaching the nodes.
    during_change: Callable[[Any, Any], Any] = lambda new, former: new


def longer_or_off(first_ms: int, second_ms: int) -> int:
    """Return the longer of two timeouts, or 0 if either is disabled (0)."""
    return max(first_ms, second_ms) if first_ms and second_ms else 0


class SharedSettings(msgspec.Struct, frozen=True, kw_only=True):
    """The shared settings that not every release supports.

    A setting at its default is left out of the settings digest and of messages between nodes. That keeps the node
    compatible with releases that do not know the setting. The field order is that of the stored text, so add a new
    field last.
    """

    token_min_ms: Annotated[
        int,
        SharedKey(
            text="Lets the token timeout shrink from `token_ms` to this value (200 or more) while heartbeats "
            "are steady. 0 disables this. The engine `corosync` ignores it.",
            minimum=0,
            maximum=30_000,
            during_change=longer_or_off,
        ),
    ] = 0


SHARED_KEYS: dict[str, SharedKey] = {
    name: hint.__metadata__[0] for name, hint in get_type_hints(SharedSettings, include_extras=True).items()
}
SHARED_DEFAULTS = msgspec.structs.asdict(SharedSettings())


def non_default_values(settings: SharedSettings) -> dict[str, Any]:
    """Return the shared settings that differ from their defaults, by name."""
    return {
        name: getattr(settings, name) for name, default in SHARED_DEFAULTS.items() if getattr(settings, name) != default
    }
