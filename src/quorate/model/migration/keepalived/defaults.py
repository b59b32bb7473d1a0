"""The values of `global_defs` that instances and scripts inherit."""

from __future__ import annotations

from collections.abc import Sequence

from quorate.model.files.keepalived import Statement

from .statements import argument, last_child


class Defaults:
    """The global values at one point of a file. Most of them apply only to what follows them."""

    def __init__(self, statements: Sequence[Statement]) -> None:
        self._earlier: dict[str, Statement] = {}
        anywhere = {
            child.words[0]: child
            for statement in statements
            if statement.words[0] == "global_defs"
            for child in statement.block or ()
        }
        self.is_secure = "enable_script_security" in anywhere
        self.is_strict = "vrrp_strict" in anywhere
        self.version = argument(anywhere["vrrp_version"]) if "vrrp_version" in anywhere else "2"
        self.nic = argument(anywhere["default_interface"]) if "default_interface" in anywhere else ""

    def load(self, global_defs: Statement) -> None:
        for child in global_defs.block or ():
            self._earlier[child.words[0]] = child
            if child.words[0] == "vrrp_min_garp":
                for keyword, value in (("vrrp_garp_master_repeat", "1"), ("vrrp_garp_master_delay", "0")):
                    self._earlier.setdefault(keyword, Statement(child.line, [keyword, value]))

    def option(self, instance: Statement, keyword: str) -> Statement | None:
        """Return an option of an instance, or its global default."""
        return last_child(instance, keyword) or self._earlier.get(f"vrrp_{keyword}")

    def user(self, section: Statement) -> str:
        """Return the user of a section's scripts, in the form of `Command.user`."""
        statement = last_child(section, "user") or self._earlier.get("script_user")
        return ":".join((argument(statement), *statement.words[2:3])) if statement else ""
