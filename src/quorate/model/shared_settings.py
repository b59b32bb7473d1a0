"""The settings that all nodes share, each declared once. To add one, add a field to `SharedSettings` (docs/extending.md).

`Settings` and `Agreed` inherit the fields. The reader of quorate.toml, `quorate set`, the digest and the reference page use their
declarations. `cluster`, `engine` and `token_ms` are shared, too, but every release has them: they are rows of `settings/options.py`.
"""

from collections.abc import Callable
from typing import Annotated, Any, get_type_hints

import msgspec


class SharedKey(msgspec.Struct, frozen=True, kw_only=True):
    """The declaration of a shared setting. The field itself gives the name, the default and the type: int, bool or str."""

    text: str  # for the reference page
    rules: (
        int  # a number of its own among the rules in `entries`: it keeps its default until all members know these rules
    )
    minimum: int | None = None
    maximum: int | None = None
    values: tuple[Any, ...] = ()  # if only these are allowed
    during_change: Callable[[Any, Any], Any] = lambda new, former: (
        new
    )  # what counts while some nodes may still use the former value


def longer_or_off(one_ms: int, other_ms: int) -> int:
    """The longer of two times, or 0 if one of them is switched off by 0."""
    return max(one_ms, other_ms) if one_ms and other_ms else 0


class SharedSettings(msgspec.Struct, frozen=True, kw_only=True):
    """The shared settings that not every release knows. With its default, a setting stands in no digest and no message, and a node behaves
    as earlier releases do. The order of the fields is that of the stored text: a new one comes last."""

    token_min_ms: Annotated[
        int,
        SharedKey(
            text="If this is set, the token time-out adapts to the links: while heartbeats arrive steadily, it shrinks from `token_ms` to "
            "this value (200 or more, for example 250). When heartbeats are late, it grows again at once "
            "([engine.md](engine.md#a-token-that-adapts)). With 0, the time-out is always `token_ms`. The engine `corosync` ignores it.",
            rules=1,
            minimum=0,
            maximum=30_000,
            during_change=longer_or_off,
        ),
    ] = 0


SHARED_KEYS: dict[str, SharedKey] = {
    name: hint.__metadata__[0] for name, hint in get_type_hints(SharedSettings, include_extras=True).items()
}
SHARED_DEFAULTS = msgspec.structs.asdict(SharedSettings())


def not_at_default(settings: SharedSettings) -> dict[str, Any]:
    """The shared settings that are set, with their values."""
    return {
        name: getattr(settings, name) for name, default in SHARED_DEFAULTS.items() if getattr(settings, name) != default
    }
