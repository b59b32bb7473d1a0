"""A simulated cluster whose service `site` runs on the remote or guest node `edge`, to which n1 is connected."""

from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.simulation.containers import ContainerNode
from quorate.simulation.observers import Observer
from tests.campaigns.crossed.cluster import CrossedCluster
from tests.campaigns.crossed.plan import draw_plan
from tests.campaigns.daily.configuration import ConfigurationPiece, format_operation, format_primitive
from tests.campaigns.shell import run_crm

SITE = format_primitive("site", "Service")


def format_connection(timeout_s=30):
    operations = f"<operations>{format_operation('edge', 'monitor', 10, timeout_s)}</operations>"
    return f'<primitive id="edge" class="ocf" provider="pacemaker" type="remote">{operations}</primitive>'


def format_preference(resource, node, score):
    return f'<rsc_location id="{resource}-{node}" rsc="{resource}" node="{node}" score="{score}"/>'


class RemoteCluster(CrossedCluster, Observer):
    """`changes` lists the starts, stops and fencings since the cluster was formed."""

    def __init__(self, resources, host_of="edge", fencing="device", nodes="three"):
        constraints = format_preference("site", "edge", 500) + format_preference(host_of, "n1", 50)
        self._piece = ConfigurationPiece(id="site", xml=resources, constraints=constraints)
        super().__init__(1, draw_plan(1, ("remote", fencing, nodes, "token-1s", "time-auto", "views")), run_crm)
        self.changes, self.seconds = [], {}
        self.agents.duration_override = lambda _, effect: int(self.seconds.get(effect.operation, 0.05) * SECOND)
        self.observers.remove(self.resets)  # Each test says which fencings it expects.
        self.observers.append(self)

    def _build_cib(self, names, plan):
        self.piece = self._piece
        return super()._build_cib(names, plan)

    def form(self):
        for node in self.all_nodes.values():
            node.boot()
        self.wait(6 * SECOND)
        self.changes.clear()
        return self

    def run(self, command, wait_s):
        assert self.crm(command)
        self.wait(wait_s * SECOND)

    def confirm(self, node, target):
        serial, request = self.new_request("confirm")
        self.ask(node, protocol.ConfirmFencingRequest(serial=serial, request=request, target=target, forced=True))

    def on_service_started(self, node, resource):
        self.changes.append(f"start {resource} {node}")

    def on_service_stopped(self, node, resource):
        self.changes.append(f"stop {resource} {node}")

    def on_fence_executed(self, fencer, target):
        self.changes.append(f"fence {target}")


def form_remote(timeout_s=30, site=SITE, **protection):
    return RemoteCluster(format_connection(timeout_s) + site, **protection).form()


def form_guest():
    cluster = RemoteCluster(format_primitive("vm", "Service", meta={"remote-node": "edge"}) + SITE, "vm")
    cluster.remotes["edge"] = ContainerNode("edge", "vm", "site", cluster)
    cluster.observers.append(cluster.remotes["edge"])
    return cluster.form()
