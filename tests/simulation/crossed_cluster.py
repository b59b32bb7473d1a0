"""A formed cluster of `python -m tests.campaigns --crossed` with all its checkers, for tests that have their own schedule."""

import msgspec

from quorate.model.ids import SECOND
from tests.campaigns.crossed.cluster import CrossedCluster
from tests.campaigns.crossed.plan import draw_plan
from tests.campaigns.shell import run_crm


def form_cluster(workload, fencing, nodes="pair-lock", token="token-1s", engine="views"):
    plan = draw_plan(1, (workload, fencing, nodes, token, "time-auto", engine))
    cluster = CrossedCluster(1, msgspec.structs.replace(plan, voters=nodes), run_crm)
    cluster.agents.duration_override = lambda node, effect: SECOND // 20
    for node in cluster.all_nodes.values():
        node.boot()
    cluster.resets.start_polling()
    cluster.wait(3 * SECOND)
    return cluster


def promoted_nodes(cluster):
    return [name for name in cluster.owners("db") if cluster.nodes[name].machine.services["db"].is_promoted]
