"""The former names of modules, attributes and arguments, which earlier releases and users' scripts still use.

An import hook provides the modules. For example, `import quorate.command` returns `quorate.cli.main`, and
`python -m quorate.command` runs it. This works in every process that has imported this version's `quorate` package. It
cannot help a running process of an earlier release, or a program that is started by its path.

Every process loads this module, so it imports nothing at start-up that Python has not loaded already.
"""

import sys

TYPE_CHECKING = False  # importing `typing` would cost milliseconds
if TYPE_CHECKING:
    from importlib.machinery import ModuleSpec
    from types import CodeType, ModuleType

# Former name -> present name. A row for a package covers the modules in it, and the longest match wins. The parent package of a former
# name must exist or have a row of its own. Add a row only if a release used the name externally, for example in a
# `python -m` command.
FORMER_NAMES = {
    "quorate.command": "quorate.cli.main",
    "quorate.courier": "quorate.peer_requests",
    "quorate.host.lean_imports": "quorate.host.process.lean_imports",
    "quorate.host.slowness.look": "quorate.host.slowness.sampler",
    "quorate.host.supervisor": "quorate.supervisor",
    "quorate.lab.command": "quorate.cli.lab",
    "quorate.laboratory": "quorate.lab",
    "quorate.laboratory.command": "quorate.cli.lab",
    "quorate.third_party": "quorate.arbiter_servers",
    "quorate.third_party.lock_service.command": "quorate.cli.quorate_arbiter",
    "quorate.third_party.witness.command": "quorate.cli.quorate_witness",
    "quorate.tools.cli": "quorate.tools.pacemaker_commands",
    "quorate.tools.store.guardian": "quorate.store.commands.guardian",
    # Only in a checkout: see packages/editable/laboratory.py.
    "laboratory": "quorate.lab",
    "laboratory.bmc": "tests.machines.bmc",
    "laboratory.command": "quorate.cli.lab",
    "laboratory.confinement": "tests.machines.confinement",
    "laboratory.installation": "tests.machines.installation",
    "laboratory.patroni": "tests.machines.patroni",
    "laboratory.plays": "tests.machines.plays",
    "laboratory.podman": "tests.machines.podman",
    "laboratory.serial_switch": "tests.machines.serial_switch",
    "laboratory.storage": "tests.machines.storage",
}

# "module" or "module:Class" -> former name -> present name. A row for a class covers its subclasses. `base.aliases`
# applies this table and the next.
FORMER_ATTRIBUTES = {
    "quorate.lab": {
        "Cable": "SerialCable",
        "Holding": "AddressHolding",
        "Plan": "LabPlan",
        "Request": "ClientRequest",
        "needs": "missing_prerequisite",
    },
    "quorate.lab.lab": {
        "NAMED": "NAMED_LAB_PREFIX",
        "PATIENCE_SECONDS": "MIN_TIMEOUT_SECONDS",
        "PLACE": "LABS_DIRECTORY",
        "controls": "control_socket_paths",
        "left_up": "running_lab_names",
        "make_named": "create_named_lab_directory",
        "needs": "missing_prerequisite",
        "typed": "quorate_command",
    },
    "quorate.lab.lab:Laboratory": {
        "all_existing": "detached_lab_directories",
        "double_holders": "overlapping_holdings",
        "existing": "connect_to_directory",
        "heal_cable": "restore_cable",
        "heal_one_way": "restore_one_way",
        "holdings": "address_holdings",
        "leave": "disconnect",
        "order": "send_command",
        "requests": "client_requests",
        "switch_mode": "set_fence_device_mode",
        "switch_reachable": "set_fence_device_reachable",
        "unplug": "unplug_power",
    },
    "quorate.lab.plan": {"Cable": "SerialCable", "Plan": "LabPlan"},
    "quorate.lab.timeline": {
        "Holding": "AddressHolding",
        "Request": "ClientRequest",
        "holdings": "holding_periods",
        "overlaps": "overlapping_periods",
    },
    "quorate.lab.timeline:ClientRequest": {"began": "started_at", "ended": "ended_at"},
    "quorate.lab.stacks": {"FLOATING": "VIRTUAL_IP", "Stack": "ClusterStack"},
    "quorate.lab.stacks.configuration": {
        "FLOATING": "VIRTUAL_IP",
        "NGINX": "NGINX_CONF",
        "address": "virtual_ip_primitive",
        "address_on_servers": "cloned_server_configuration",
        "dummies": "dummy_configuration",
        "first_configuration": "initial_configuration_xml",
        "plain_server": "python_server_primitive",
        "plain_server_files": "python_server_files",
        "power": "fence_device_primitive",
        "properties": "cluster_properties",
        "server": "nginx_primitive",
        "web": "web_group_configuration",
    },
    "quorate.lab.stacks.quorate": {"PACKAGES": "PACKAGES_DIR", "SOURCE": "SOURCE_DIR", "SYSTEM_LOG": "SYSLOG_SCRIPT"},
    "quorate.lab.stacks.stack": {"Stack": "ClusterStack"},
    "quorate.lab.stacks.stack:ClusterStack": {
        "all_online": "wait_until_online",
        "engine": "engine_patterns",
        "manager": "manager_patterns",
        "missing": "missing_prerequisite",
        "online": "online_nodes",
        "running": "running_resources",
        "runs": "wait_until_running",
        "settled": "wait_until_settled",
        "until": "wait_until",
    },
}

# "module" or "module:Class" -> present name of a function -> former keyword -> present keyword.
FORMER_KEYWORDS = {
    "quorate.lab.timeline": {"overlapping_periods": {"held": "holdings_by_node"}},
    "quorate.lab.timeline:ClientRequest": {"__init__": {"began": "started_at", "ended": "ended_at"}},
    "quorate.lab.stacks.stack:ClusterStack": {
        "plan": {"as_real": "like_production"},
        "wait_until": {"what": "description", "ask": "condition", "step": "interval_s", "grows": "backs_off"},
    },
}


def current_name(name: str) -> str | None:
    """Return the present name of a module, or None if `name` is not a former name."""
    prefix = name
    while prefix and prefix not in FORMER_NAMES:
        prefix = prefix.rpartition(".")[0]
    return FORMER_NAMES[prefix] + name[len(prefix) :] if prefix else None


class _AliasLoader:
    """Loads or runs the present module in place of a former one."""

    def __init__(self, current_module: str) -> None:
        self._current_module = current_module

    def create_module(self, spec: "ModuleSpec") -> None:
        """Let Python create the placeholder that `exec_module` replaces."""

    def exec_module(self, module: "ModuleType") -> None:
        import importlib

        sys.modules[module.__name__] = importlib.import_module(self._current_module)

    def get_code(self, fullname: str) -> "CodeType":
        """Return the code that `python -m` runs."""
        source = f"import runpy; runpy.run_module({self._current_module!r}, run_name='__main__', alter_sys=True)"
        return compile(source, f"<former name {fullname}>", "exec")


class _FormerNameFinder:
    """The entry in `sys.meta_path`. It comes first, or Python would load a second copy of a module in a renamed
    package.
    """

    def find_spec(self, fullname: str, path: object = None, target: object = None) -> "ModuleSpec | None":
        current_module = current_name(fullname)
        # `laboratory` itself is a real file, which adds names of its own
        if current_module is None or fullname == "laboratory":
            return None
        from importlib.machinery import ModuleSpec
        from importlib.util import find_spec

        if find_spec(current_module) is None:
            return None
        return ModuleSpec(fullname, _AliasLoader(current_module))  # type: ignore[arg-type]  # importlib.abc is slow to import


def install() -> None:
    """Make the former names importable in this process."""
    sys.meta_path.insert(0, _FormerNameFinder())
