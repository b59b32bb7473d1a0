"""What happens to the controllers while a client writes, each until the volume is served as it should be.

`c1` is the set's home, and has it when a takeover begins.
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
SERVED = f"{ARRAY}/holders/*/holders/*"  # the front on the volume
# The steps of a set's way from c1 to c2: on which controller it is seen, and what a shell there finds then.
STEPS = {
    "held": ("c1", f'[ -e {ARRAY}/md ] && ! compgen -G "{SERVED}" > /dev/null'),
    "stopped": ("c1", f"[ ! -e {ARRAY}/md ]"),
    "assembled": ("c2", f"[ -e {ARRAY}/md ]"),
    "served": ("c2", f'compgen -G "{SERVED}" > /dev/null'),
}
SWITCH = "/dev/tcp/10.77.0.254/7000"  # bash speaks to the power switch itself, so that the cut comes at once


class Takeovers:
    def __init__(self, stack: Stack) -> None:
        self._stack, self._machines = stack, stack.machines

    @contextmanager
    def unfenced(self, *controllers: str) -> Iterator[None]:
        """These, or both, are healthy meanwhile. Raises Trouble."""
        for each in controllers or CONTROLLERS:
            self._stack.was_off(each)
        yield
        for each in controllers or CONTROLLERS:
            if self._stack.was_off(each):
                raise Trouble(f"{each} was fenced, and it was healthy")

    def port(self) -> None:
        """D3: the home controller's port to the client loses its link."""
        with self.unfenced():
            self._machines.run("c1", "ip link set san1 down")
            self.comes_to("c2")
            until("c2 serves after the port of c1 has failed", lambda: self._stack.is_back("c2"))
            self._machines.run("c1", "ip link set san1 up")
            self._stack.await_paths()

    def give_back(self) -> None:
        """D4. The command refuses a set that lacks something: this is moved as the page says."""
        with self.unfenced():
            for export in self._stack.exports:
                if export.node != "c1" and not export.is_whole:
                    self.move(export, "c1")
                elif export.node != "c1":
                    until(f"c1 can have {export.name} back", partial(self._is_given_back, export))
            until("c1 serves again", lambda: self._stack.is_back("c1"))

    def _is_given_back(self, export: Export) -> bool:
        code, said = self._machines.ask("c2", f"quorate storage give-back {export.name}")
        if code and "has failed on c1 before" in said:
            raise Trouble(said.strip())
        return not code

    def move(self, export: Export, to: str) -> None:
        self._machines.run(to, f"crm resource move {export.name} {to}")
        self._stack.wait(to, f"{to} has {export.name}", export.served)
        self._machines.run(to, f"crm resource clear {export.name}")
        export.node = to

    def power(self, victim: str = "c1") -> None:
        """D2: a controller's power is cut."""
        other = other_than(victim)
        with self.unfenced(other):
            self._machines.order("off", victim)
            self.comes_to(other)
            until(f"{other} serves after the power of {victim} was cut", lambda: self._stack.serves(other, alone=True))

    def standby(self) -> None:
        """The controller of the first set goes into standby, and comes back."""
        controller = self._stack.exports[0].node
        with self.unfenced():
            self._machines.run(controller, f"crm node standby {controller}; crm_resource --wait")
            self.comes_to(other_than(controller))
            self._machines.run(controller, f"crm node online {controller}")
            self.back()

    def comes_to(self, controller: str) -> None:
        self._stack.wait(
            controller, f"{controller} has the volumes", " && ".join(each.served for each in self._stack.exports)
        )

    def back(self) -> None:
        self._stack.await_paths()
        until("the other controller is back and passes on", self._stack.is_back)

    def home(self) -> None:
        """Whatever has happened before."""
        self.back()
        if any(each.node != "c1" for each in self._stack.exports):
            self.give_back()

    def power_at(self, step: str, victim: str) -> None:
        """The set moves from c1 to c2, and the power of `victim` is cut when it has come as far as `step`."""
        watcher, sight = STEPS[step]
        self._stack.was_off(victim)
        cut = f"until {sight}; do :; done; exec 3<>{SWITCH}; echo off {victim} >&3"
        self._machines.run(watcher, f"nohup bash -c '{cut}' > /dev/null 2>&1 < /dev/null &")
        self._machines.run("c1", f"crm_resource --resource {SET} --move --node c2 --lifetime PT10M")
        until(f"{victim} is off", lambda: self._stack.was_off(victim))
        other = other_than(victim)
        self.comes_to(other)
        self.back()
        self._machines.run("c2", f"crm_resource --resource {SET} --clear")

    def freeze(self, seconds: float) -> None:
        """The home controller stands still, and wakes up again if nobody has fenced it meanwhile."""
        self._machines.order("freeze", "c1")
        time.sleep(seconds)
        self._machines.order("thaw", "c1")
        self.back()

    def declared_dead(self) -> None:
        """The home controller stands still, nobody can cut its power, and somebody says that it is off. Then it wakes up."""
        self._machines.run("c2", "systemctl stop laboratory-power")  # c2's way to the power switch
        self._machines.order("freeze", "c1")
        until("c2 has lost c1", lambda: self._stack.says("c2", "crm_mon -1", "UNCLEAN"))
        self._machines.run("c2", "stonith_admin --confirm c1")
        until("c2 serves after c1 was declared dead", lambda: self._stack.serves("c2", alone=True))
        self._machines.order("thaw", "c1")
        self._machines.run("c2", "systemctl start laboratory-power; crm_resource --cleanup")
        self.back()

    def heartbeat(self) -> None:
        """The cable by which the controllers pass on what clients send; the other heartbeat cable stays."""
        self._machines.order("cut", "c1", "hb1")
        time.sleep(20)
        self._machines.order("join", "c1", "hb1")
        self.back()

    def both(self, first: str) -> None:
        """Both lose their power, and one is started alone. It waits for the other one until a person says that this is off."""
        other = other_than(first)
        for each in CONTROLLERS:
            self._machines.order("off", each)
        self._machines.order("on", first)
        until(f"{first} waits for {other}", lambda: self._stack.says(first, "crm_mon -1", f"WAITING FOR {other}"))
        self._machines.run(first, f"stonith_admin --confirm {other}")
        until(f"{first} serves alone", lambda: self._stack.serves(first, alone=True))
        self.back()
