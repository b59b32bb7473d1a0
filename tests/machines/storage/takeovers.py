"""Faults and planned moves of the controllers while a client writes. Each waits until the sets are served again.

c1 is the home controller of the sets, and serves them when a takeover begins.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from .exports import SET, Export
from .machines import CONTROLLERS, Trouble, other_than
from .stack import Stack, until

ARRAY = f"/sys/block/{SET}"
SERVED = f"{ARRAY}/holders/*/holders/*"  # the front device on the volume
# The steps of a move from c1 to c2, each with the controller where it shows and a shell condition that detects it.
STEPS = {
    "held": ("c1", f'[ -e {ARRAY}/md ] && ! compgen -G "{SERVED}" > /dev/null'),
    "stopped": ("c1", f"[ ! -e {ARRAY}/md ]"),
    "assembled": ("c2", f"[ -e {ARRAY}/md ]"),
    "served": ("c2", f'compgen -G "{SERVED}" > /dev/null'),
}
FENCE_DEVICE = (
    "/dev/tcp/10.77.0.254/7000"  # bash connects to the fence device directly, so that the power is cut at once
)


class Takeovers:
    def __init__(self, stack: Stack) -> None:
        self._stack, self._machines = stack, stack.machines

    @contextmanager
    def expect_no_fencing(self, *controllers: str) -> Iterator[None]:
        """Raise `Trouble` if one of these controllers (default: both) is fenced during the block."""
        for controller in controllers or CONTROLLERS:
            self._stack.was_off(controller)
        yield
        for controller in controllers or CONTROLLERS:
            if self._stack.was_off(controller):
                raise Trouble(f"{controller} was fenced although it was healthy")

    def fail_port(self) -> None:
        """Take down the home controller's client port, and restore it after the takeover (D3 in docs/dev/scenarios.md)."""
        with self.expect_no_fencing():
            self._machines.run("c1", "ip link set san1 down")
            self.wait_for_sets_on("c2")
            until("c2 serves after the port of c1 has failed", lambda: self._stack.is_back("c2"))
            self._machines.run("c1", "ip link set san1 up")
            self._stack.await_paths()

    def give_back(self) -> None:
        """Return all sets to c1 (D4 in docs/dev/scenarios.md).

        `give-back` refuses a degraded set, so such a set is moved as docs/recipes/storage.md describes.
        """
        with self.expect_no_fencing():
            for export in self._stack.exports:
                if export.node != "c1" and not export.has_all_disks:
                    self.move(export, "c1")
                elif export.node != "c1":
                    until(f"{export.name} is given back to c1", partial(self._try_give_back, export))
            until("c1 serves again", lambda: self._stack.is_back("c1"))

    def _try_give_back(self, export: Export) -> bool:
        """Try a giveback and return whether it worked. Raise `Trouble` if the set has failed on c1 before."""
        code, output = self._machines.ask("c2", f"quorate storage give-back {export.name}")
        if code and "has failed on c1 before" in output:
            raise Trouble(output.strip())
        return not code

    def move(self, export: Export, target: str) -> None:
        self._machines.run(target, f"crm resource move {export.name} {target}")
        self._stack.wait(target, f"{target} has {export.name}", export.served_condition)
        self._machines.run(target, f"crm resource clear {export.name}")
        export.node = target

    def cut_power(self, victim: str = "c1") -> None:
        """Cut the power of a controller, and wait until its partner serves alone (D2 in docs/dev/scenarios.md)."""
        other = other_than(victim)
        with self.expect_no_fencing(other):
            self._machines.order("off", victim)
            self.wait_for_sets_on(other)
            until(f"{other} serves after the power of {victim} was cut", lambda: self._stack.serves(other, alone=True))

    def standby(self) -> None:
        """Put the controller of the first set into standby, and bring it online again."""
        controller = self._stack.exports[0].node
        with self.expect_no_fencing():
            self._machines.run(controller, f"crm node standby {controller}; crm_resource --wait")
            self.wait_for_sets_on(other_than(controller))
            self._machines.run(controller, f"crm node online {controller}")
            self.wait_for_both()

    def wait_for_sets_on(self, controller: str) -> None:
        """Wait until all sets have arrived on this controller."""
        self._stack.wait(
            controller,
            f"{controller} has the volumes",
            " && ".join(export.served_condition for export in self._stack.exports),
        )

    def wait_for_both(self) -> None:
        """Wait until both controllers are up and the client has both paths."""
        self._stack.await_paths()
        until("the other controller is back and forwards I/O", self._stack.is_back)

    def bring_home(self) -> None:
        """Bring both controllers up and all sets to c1, from any state."""
        self.wait_for_both()
        if any(export.node != "c1" for export in self._stack.exports):
            self.give_back()

    def cut_power_at(self, step: str, victim: str) -> None:
        """Move the set from c1 to c2, and cut the power of `victim` when the move reaches `step`."""
        watcher, condition = STEPS[step]
        self._stack.was_off(victim)
        cut = f"until {condition}; do :; done; exec 3<>{FENCE_DEVICE}; echo off {victim} >&3"
        self._machines.run(watcher, f"nohup bash -c '{cut}' > /dev/null 2>&1 < /dev/null &")
        self._machines.run("c1", f"crm_resource --resource {SET} --move --node c2 --lifetime PT10M")
        until(f"{victim} is off", lambda: self._stack.was_off(victim))
        other = other_than(victim)
        self.wait_for_sets_on(other)
        self.wait_for_both()
        self._machines.run("c2", f"crm_resource --resource {SET} --clear")

    def freeze(self, seconds: float) -> None:
        """Freeze the home controller for `seconds`. It then resumes, unless it was fenced meanwhile."""
        self._machines.order("freeze", "c1")
        time.sleep(seconds)
        self._machines.order("thaw", "c1")
        self.wait_for_both()

    def freeze_and_declare_dead(self) -> None:
        """Freeze the home controller while fencing is unavailable, confirm manually that it is off, and let it
        resume.
        """
        self._machines.run("c2", "systemctl stop laboratory-power")  # c2's connection to the fence device
        self._machines.order("freeze", "c1")
        until("c2 has lost c1", lambda: self._stack.prints("c2", "crm_mon -1", "UNCLEAN"))
        self._machines.run("c2", "stonith_admin --confirm c1")
        until("c2 serves after c1 was declared dead", lambda: self._stack.serves("c2", alone=True))
        self._machines.order("thaw", "c1")
        self._machines.run("c2", "systemctl start laboratory-power; crm_resource --cleanup")
        self.wait_for_both()

    def cut_heartbeat(self) -> None:
        """Cut the heartbeat cable that also carries forwarded client I/O, for 20 s. The other heartbeat cable stays."""
        self._machines.order("cut", "c1", "hb1")
        time.sleep(20)
        self._machines.order("join", "c1", "hb1")
        self.wait_for_both()

    def power_off_both(self, first: str) -> None:
        """Cut the power of both controllers and start only `first`.

        It must wait until its partner is confirmed as off.
        """
        other = other_than(first)
        for controller in CONTROLLERS:
            self._machines.order("off", controller)
        self._machines.order("on", first)
        until(f"{first} waits for {other}", lambda: self._stack.prints(first, "crm_mon -1V", f"WAITING FOR {other}"))
        self._machines.run(first, f"stonith_admin --confirm {other}")
        until(f"{first} serves alone", lambda: self._stack.serves(first, alone=True))
        self.wait_for_both()
