"""What `make test` leaves to `make test-all`, which CI runs.

Each of these takes seconds of processor time. For most of them, a test that stays plays the main case of the same part: on the other
engine, with fewer faults, with another example.

File -> what stands in the name of a test or in its parameters, as a regular expression.
"""

from __future__ import annotations

import re

AGAIN = r"\[(?:.*-)?[2-9]\]$"  # the same fault once more
SHOWN = "no_monitor|longer_than_it_may"  # mistakes of each kind

LONG = {
    "cluster/test_alerts.py": "killed_in_the_middle|reload_alarms|each_event",
    "cluster/test_changed_resources.py": "unique_clone",
    "cluster/test_console_api.py": "lost_node",
    "cluster/test_doctor.py": "another_key|sound_cluster",
    "cluster/test_engine_changed.py": "there_and_back|before_it_hears|alone_for_a_moment|corosync_fails",
    "cluster/test_engine_killed.py": "corosync",
    "cluster/test_faults.py": f"corosync|{AGAIN}",
    "cluster/test_fencing_interrupted.py": "debt",
    "cluster/test_files_differ.py": "before_anything_was_agreed",
    "cluster/test_four_nodes.py": "years_behind",
    "cluster/test_full_disk.py": "full_disks",
    "cluster/test_full_run_directory.py": "full_run",
    "cluster/test_history.py": "lost_change",
    "cluster/test_lab_command.py": "have_names",
    "cluster/test_lock_documented.py": "typed_before|power_cut|come_later",
    "cluster/test_lock_service.py": f"takes_the_place|without_the|agents_lock|{AGAIN}",
    "cluster/test_membership.py": "to_five",
    "cluster/test_metrics_live.py": "dashboards",
    "cluster/test_mixed_versions.py": "move_between|while_it_serves",
    "cluster/test_nemesis.py": ".",
    "cluster/test_operations.py": r"works_as_it_stands\[(?!Add a node|Two nodes and an arbiter)",
    "cluster/test_order.py": "who_joins",
    "cluster/test_own_build.py": ".",
    "cluster/test_pages_documented.py": "history|prove|replay",
    "cluster/test_people.py": "test_s9|test_s10_s12",
    "cluster/test_power_devices.py": f"cables_are_out|both_shoot|device_that_fails|{AGAIN}",
    "cluster/test_promises.py": "maintenance|upgraded",
    "cluster/test_proof_is_true.py": "reads_the_running_cluster",
    "cluster/test_quorum_disk.py": f"dead_holders|plain_lock_is_with|{AGAIN}",
    "cluster/test_reference.py": "with_reboot",
    "cluster/test_reload.py": "corosync|asked_at_once",
    "cluster/test_reload_guards.py": "stay_armed",
    "cluster/test_reload_upgraded.py": ".",
    "cluster/test_renamed.py": "fenced_when_it_dies",
    "cluster/test_replay.py": "without_secrets|played_again",
    "cluster/test_settings_files.py": "two_of_four|were_removed|empty_disk|forgotten_in",
    "cluster/test_started_alone.py": "new_port|unplugged",
    "cluster/test_storage.py": "one_copy",
    "cluster/test_two_nodes.py": f"common_power_cut|{AGAIN}",
    "cluster/test_upgrade.py": "corosync|heartbeat-node|heartbeat-cluster|whole_cluster|deleted_meanwhile",
    "cluster/test_witness.py": "without_the_witness|cut_off_from_everything",
    "conformance/test_newest_peers.py": ".",
    "console/test_browser.py": "each_page|ten_tabs|too_often",
    "contract/test_alerts.py": "test_s9|test_s10_s12",
    "contract/test_corosync_changes.py": ".",
    "contract/test_corosync_engine.py": ".",
    "contract/test_entries_of_releases.py": "b1b848a|8512d10f",
    "contract/test_real_engines.py": "sixteen",
    "model/test_model.py": "search_finds",
    "simulation/test_cluster.py": "planted_bug",
    "simulation/test_defences.py": r"planted_bug|as_the_page_says\[reference",
    "simulation/test_group.py": "planted_bug|thirty_two|in_proportion|largest_message",
    "simulation/test_life.py": "planted_bug",
    "simulation/test_prove.py": rf"no_remedy|with_its_remedy\[(?!(?:{SHOWN.replace('_', ' ')}))",
    "simulation/test_prove_command.py": "makes_worse|has_every_fault",
    "simulation/test_watching.py": "mutant",
}


def is_long(nodeid: str) -> bool:
    file, _, name = nodeid.removeprefix("tests/").partition("::")
    return file in LONG and re.search(LONG[file], name) is not None
