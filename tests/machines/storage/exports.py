"""A set as the client uses it: made as docs/storage.md says, connected, and written to. `Volume` is one by iSCSI; `files` has NFS."""

from __future__ import annotations

import abc
from collections.abc import Sequence

from .machines import waiting
from .stack import MORE_DISKS, OWN_DISKS, Stack, Told, until
from .writes import Verdict, Writes

SET = "md11"
SHELF = [f"/dev/shelf/d{number}" for number in range(OWN_DISKS + MORE_DISKS)]
SMALL = "--size=40M"  # of each disk: to rebuild a whole one would take these machines minutes

# `create` prints what makes the RAID; the commands between that line and the next empty one are typed here. New disks are all zeros, which
# is right for a RAID 5: nothing has to be rebuilt before the first takeover.
_ARRAY = """set -e
quorate storage create {wanted} --dry-run | sed -n '/^If the disks/,/^$/s/^  //p' > /run/new-set
sed -i 's/^mdadm --create .* --level=5/& {more}/' /run/new-set
yes | bash -ex /run/new-set
"""
_PATIENT = """set -e
crm_resource --resource front-{name} --set-parameter client_silence --parameter-value 1500ms
crm_resource --resource front-{name} --set-parameter hold_limit --parameter-value 60
crm_resource --wait
"""
# The multipath device of a volume that has both paths, as the kernel calls it.
_DEVICE = """found() {{
    paths=0
    for session in /sys/class/iscsi_session/*; do
        read -r target < $session/targetname && [[ $target == *-{volume}.c? ]] || continue
        for holder in $session/device/target*/*/block/*/holders/dm-*; do [ -e $holder ] && device=${{holder##*/}} && ((++paths)); done
    done
    [ $paths = 2 ]
}} 2> /dev/null
"""
_RECORDS = "iscsiadm -m node | grep -- '-{volume}\\.{node}$' | while read -r portal target; do {commands}; done"


def place_of(disk: str) -> str:
    """The shelf's own name for a disk."""
    number = SHELF.index(disk)
    return f"/dev/ubd{'bcdefghi'[number]}" if number < OWN_DISKS else f"/dev/loop{number - OWN_DISKS}"


class Export(abc.ABC):
    """`node`: where it was seen last. `is_whole`: no disk was taken from it. `volume`: no other set has one of this name. `second`:
    the name of a volume that is added for a time."""

    kind: str

    def __init__(self, stack: Stack, name: str, disks: Sequence[str], volume: str, *, is_small: bool = True) -> None:
        self._stack, self._machines = stack, stack.machines
        self.name, self.disks, self.volume, self._is_small = name, list(disks), volume, is_small
        self.node, self.is_whole, self.is_written = "c1", True, False
        self.writes, self.second = Writes(stack.machines, volume), f"{volume}2"

    @property
    def wanted(self) -> str:
        """The words of `quorate storage create`."""
        volume = f"{self.volume}:{'16M' if self._is_small else '512M'}"
        return f"{self.name} --disks {','.join(self.disks)} --volume {volume} --home c1 --port san1"

    @property
    @abc.abstractmethod
    def served(self) -> str:
        """What a shell finds on the controller that serves it."""

    @abc.abstractmethod
    def is_served(self, told: Told, *, alone: bool) -> bool:
        """By what `quorate storage status` says of it."""

    @abc.abstractmethod
    def connect(self, volume: str) -> str:
        """The client begins to use a volume of the set. Gives the path to write to."""

    @abc.abstractmethod
    def disconnect(self, volume: str) -> None: ...

    @abc.abstractmethod
    def size(self) -> int:
        """As the client sees it, after it has done what the page says."""

    def make(self) -> None:
        """Unless a laboratory that was kept has it, by whatever name."""
        sets = self._stack.sets().values()
        found = [told for told in sets if self._is_it(told)]
        if found:
            self.name, self.disks = found[0]["set"], found[0]["disks"]
        else:
            taken = {disk for told in sets for disk in told["disks"]}
            self.disks = [disk for disk in dict.fromkeys((*self.disks, *SHELF)) if disk not in taken][: len(self.disks)]
            self.wipe()
            self.make_array(is_zeros=True)
            self.create()
        self._stack.exports.append(self)
        until(f"{self.name} is served", self._stack.is_back)

    def _is_it(self, told: Told) -> bool:
        """Whether a set of `quorate storage status` is this one. Earlier releases do not name the volumes with files."""
        return told["set"] == self.name or self.volume in (*told["volumes"], *told.get("files", ()))

    def make_array(self, *, is_zeros: bool) -> None:
        more = [*(["--assume-clean"] if is_zeros else []), *([SMALL] if self._is_small else [])]
        self._machines.run("c1", _ARRAY.format(wanted=self.wanted, more=" ".join(more)))
        for each in (self.volume, self.second):
            Writes(self._machines, each).forget()

    def create(self) -> None:
        self._machines.run("c1", f"quorate storage create {self.wanted} --yes")

    def begin(self) -> None:
        self.writes.begin(self.connect(self.volume))
        self.is_written = True

    def verdict(self) -> Verdict:
        return self.writes.verdict()

    def end(self) -> None:
        self.is_written = False
        self.writes.end()
        self.disconnect(self.volume)

    def erase(self) -> None:
        """The set leaves, and its disks are as new."""
        self.end()
        self._stack.exports.remove(self)
        self._machines.run("c1", f"quorate storage delete {self.name} --yes")
        self.wipe()

    def wipe(self) -> None:
        """The disks of a small set, where the shelf has them."""
        places = " ".join(map(place_of, self.disks))
        zeros = "dd if=/dev/zero of=$disk bs=1M count=48 oflag=direct status=none"
        self._machines.run("shelf", f"set -e; for disk in {places}; do {zeros}; done")


class Volume(Export):
    """`password`: of CHAP, for the user `web`. `has_default_times`: else they fit the laboratory's client."""

    kind = "iSCSI"
    password = ""
    has_default_times = False

    @property
    def wanted(self) -> str:
        return f"{super().wanted} --export iscsi"

    @property
    def served(self) -> str:
        return f'compgen -G "/sys/block/{self.name}/holders/*/holders/*" > /dev/null'  # the front on the volume

    def is_served(self, told: Told, *, alone: bool) -> bool:
        working = [[path["best"] for path in paths if not path["worry"]] for paths in told["volumes"].values()]
        return all(paths[:1] == [True] and (alone or len(paths) == 2) for paths in working)

    def create(self) -> None:
        super().create()
        self.password = ""
        if not self.has_default_times:
            self._machines.run("c1", _PATIENT.format(name=self.name))

    def records(self, volume: str, *commands: str, node: str = "c.") -> str:
        """For the client's shell: `iscsiadm -m node` with these words, for each target of the volume."""
        all_of = "; ".join(f"iscsiadm -m node -T $target -p $portal {each}" for each in commands)
        return _RECORDS.format(volume=volume, node=node, commands=all_of)

    @property
    def credentials(self) -> str:
        words = (
            {"authmethod": "CHAP", "username": "web", "password": self.password}
            if self.password
            else {"authmethod": "None"}
        )
        return "-o update " + " ".join(f"-n node.session.auth.{name} -v {value}" for name, value in words.items())

    def device(self, volume: str, seconds: int) -> str:
        """The name of its multipath device, "" if it has not both paths in time."""
        paths = f"{_DEVICE.format(volume=volume)} found || {waiting('found', seconds)} && found && cat /sys/block/$device/dm/name"
        code, said = self._machines.ask("client", paths)
        return "" if code else said.strip()

    def connect(self, volume: str) -> str:
        def has_paths() -> bool:
            find = "for each in 1 2; do iscsiadm -m discovery -t sendtargets -p 10.77.4.$each -o new; done"
            self._machines.ask("client", f"{find}; {self.records(volume, self.credentials, '--login')}")
            return bool(self.device(volume, 15))

        if not self.device(volume, 0):
            until(f"the client has two ways to {volume}", has_paths)
        return f"/dev/mapper/{self.device(volume, 60)}"

    def disconnect(self, volume: str) -> None:
        name = self.device(volume, 60)
        until(f"the client lets {volume} go", lambda: self._machines.ask("client", f"multipath -f {name}")[0] == 0)
        self._machines.run("client", self.records(volume, "--logout", "-o delete"))

    def size(self) -> int:
        name = self.device(self.volume, 60)
        again = f"iscsiadm -m node --rescan; multipathd resize map {name}"
        return int(self._machines.run("client", f"({again}) > /dev/null 2>&1; blockdev --getsize64 /dev/mapper/{name}"))
