"""A replicated state with one virtual IP."""

from __future__ import annotations

from quorate.core.replication.state import ReplicatedState
from quorate.model.cib import Cib

IP = '<nvpair id="ip" name="ip" value="192.0.2.1"/>'


def make_state(
    provider: str, agent: str, pairs: str = IP, more_sets: str = "", is_managed: str = "true"
) -> ReplicatedState:
    xml = (
        '<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0"><configuration>'
        '<crm_config><cluster_property_set id="options"><nvpair id="shared" name="ip" value="192.0.2.7"/>'
        '<nvpair id="maintenance" name="maintenance-mode" value="false"/></cluster_property_set></crm_config>'
        '<nodes><node id="1" uname="n1"><instance_attributes id="n1-values">'
        '<nvpair id="site" name="site" value="west"/></instance_attributes></node></nodes>'
        f'<resources><primitive id="vip" class="ocf" provider="{provider}" type="{agent}">'
        f'<instance_attributes id="values">{pairs}</instance_attributes>{more_sets}</primitive></resources>'
        '<constraints/><rsc_defaults><meta_attributes id="defaults">'
        '<nvpair id="multiple" name="multiple-active" value="stop_start"/>'
        f'<nvpair id="managed" name="is-managed" value="{is_managed}"/>'
        "</meta_attributes></rsc_defaults></configuration><status/></cib>"
    )
    return ReplicatedState(cib=Cib.parse(xml.encode()))
