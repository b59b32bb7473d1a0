"""Divides the tests between `make test`, which must end within five minutes on two cores, and `make test-long`.

`make test` runs the directories in `QUICK_DIRECTORIES` without the tests in `LONG`. Of every other directory it runs
the sample in `QUICK`. Both tables map a file to a regular expression that is searched for in a test's name and
parameters.
"""

from __future__ import annotations

import re

QUICK_DIRECTORIES = ("unit/", "golden/", "fuzz/")
ALL = "."

# Each of these needs several seconds of CPU time.
LONG = {
    "unit/console/test_loaded.py": "what_it_does_not_need",
    "unit/console/test_proving.py": "plays_faults_and_compares",
    "unit/core/detector/test_keepalived.py": "repeated_lines_have_an_end",
    "unit/core/fencing/test_race.py": "sides_take_turns",
    "unit/core/groups/test_group_layer.py": "held_at_the_bound",
    "unit/core/manager/test_changes_while_away.py": "takes_nobodys_quorum",
    "unit/core/recording/test_old_recordings.py": "replay_shows_a_recording",
    "unit/core/scheduler/test_graph_xml.py": "text_is_the_tree_printed",
    "unit/host/manager/test_storage.py": "every_flipped_byte|every_cut_of_every_file",
    "unit/host/update/test_real_managers.py": ALL,
    "unit/lab/test_nemesis_schedule.py": "settings_of_the_recipe",
    "unit/model/cib/test_cib_growth.py": "work_grows_with_the_change",
    "unit/model/cib/test_cib_operations_unit.py": "many_elements_may_name",
    "unit/tools/migration/test_rpm_swap.py": ALL,
    "unit/tools/shell/test_growth.py": "grows_linearly",
    "unit/tools/storage/test_storage_create.py": "time_that_its_agent_advises",
    "unit/tools/test_printed_commands.py": "every_printed_command_is_one",
    "unit/tools/test_umask.py": "first_files|copies_of_the_configuration|tool_server",
}

# The main case of each part that the unit tests cannot reach: live failovers, real programs, simulated clusters.
QUICK = {
    "cluster/test_faults.py": r"(?:active_node_is_killed|services_are_adopted|cut_and_healed)\[heartbeat-1\]",
    "conformance/test_shell_corpus.py": ALL,
    "contract/test_builds.py": ALL,
    "contract/test_claim_jobs.py": ALL,
    "contract/test_lock_service.py": ALL,
    "contract/test_refusals.py": ALL,
    "contract/test_stock_agents.py": ALL,
    "contract/test_store_for_patroni.py": ALL,
    "contract/test_systemd_units.py": ALL,
    "property/test_disk_lease.py": ALL,
    "property/test_replication.py": ALL,
    "property/test_transition.py": ALL,
    "simulation/test_cluster.py": "no_violation",
    "simulation/test_group.py": r"invariants_hold\[.*-[23]\]",
    "simulation/test_prove_command.py": "sound_cluster",
}


def has_quick_tests(file: str) -> bool:
    """Return whether `make test` runs anything of this file, whose path starts below `tests/`."""
    return file.startswith(QUICK_DIRECTORIES) or file in QUICK


def is_long(nodeid: str) -> bool:
    file, _, name = nodeid.removeprefix("tests/").partition("::")
    if file.startswith(QUICK_DIRECTORIES):
        return file in LONG and re.search(LONG[file], name) is not None
    return file not in QUICK or re.search(QUICK[file], name) is None
