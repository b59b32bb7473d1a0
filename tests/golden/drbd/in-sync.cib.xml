<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="2" num_updates="34" admin_epoch="0" have-quorum="1" dc-uuid="2" cib-last-written="Tue Dec 29 01:15:41 2026" update-origin="c1" update-client="crm" update-user="root">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="cib-bootstrap-options-cluster-name" name="cluster-name" value="drbd"/>
        <nvpair id="cib-bootstrap-options-have-watchdog" name="have-watchdog" value="false"/>
        <nvpair id="cib-bootstrap-options-dc-version" name="dc-version" value="quorate-0.1.0"/>
        <nvpair id="cib-bootstrap-options-cluster-infrastructure" name="cluster-infrastructure" value="quorate"/>
        <nvpair id="cib-bootstrap-options-failover-time" name="failover-time" value="auto"/>
        <nvpair id="cib-bootstrap-options-two-nodes-without-defence" name="two-nodes-without-defence" value="refused"/>
        <nvpair name="stonith-enabled" value="true" id="cib-bootstrap-options-stonith-enabled"/>
        <nvpair name="stonith-action" value="off" id="cib-bootstrap-options-stonith-action"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="c1"/>
      <node id="2" uname="c2"/>
    </nodes>
    <resources>
      <primitive id="power-1" class="stonith" type="fence_laboratory">
        <instance_attributes id="power-1-instance_attributes">
          <nvpair name="port" value="c1" id="power-1-instance_attributes-port"/>
          <nvpair name="pcmk_host_list" value="c1" id="power-1-instance_attributes-pcmk_host_list"/>
        </instance_attributes>
      </primitive>
      <primitive id="power-2" class="stonith" type="fence_laboratory">
        <instance_attributes id="power-2-instance_attributes">
          <nvpair name="port" value="c2" id="power-2-instance_attributes-port"/>
          <nvpair name="pcmk_host_list" value="c2" id="power-2-instance_attributes-pcmk_host_list"/>
        </instance_attributes>
      </primitive>
      <clone id="drbd-clone">
        <meta_attributes id="drbd-clone-meta_attributes">
          <nvpair name="promotable" value="true" id="drbd-clone-meta_attributes-promotable"/>
          <nvpair name="promoted-max" value="1" id="drbd-clone-meta_attributes-promoted-max"/>
          <nvpair name="clone-max" value="2" id="drbd-clone-meta_attributes-clone-max"/>
          <nvpair name="notify" value="true" id="drbd-clone-meta_attributes-notify"/>
        </meta_attributes>
        <primitive id="drbd" class="ocf" provider="linbit" type="drbd">
          <instance_attributes id="drbd-instance_attributes">
            <nvpair name="drbd_resource" value="data" id="drbd-instance_attributes-drbd_resource"/>
          </instance_attributes>
          <operations>
            <op name="monitor" interval="9s" role="Promoted" timeout="60s" id="drbd-monitor-9s"/>
            <op name="monitor" interval="11s" role="Unpromoted" timeout="60s" id="drbd-monitor-11s"/>
            <op name="start" timeout="240s" interval="0" id="drbd-start-0"/>
            <op name="promote" timeout="120s" interval="0" id="drbd-promote-0"/>
            <op name="demote" timeout="90s" interval="0" id="drbd-demote-0"/>
            <op name="notify" timeout="90s" interval="0" id="drbd-notify-0"/>
            <op name="stop" timeout="100s" interval="0" id="drbd-stop-0"/>
          </operations>
        </primitive>
      </clone>
      <primitive id="files" class="ocf" provider="heartbeat" type="Filesystem">
        <instance_attributes id="files-instance_attributes">
          <nvpair name="device" value="/dev/drbd0" id="files-instance_attributes-device"/>
          <nvpair name="directory" value="/srv/data" id="files-instance_attributes-directory"/>
          <nvpair name="fstype" value="ext4" id="files-instance_attributes-fstype"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="60s" timeout="60s" id="files-monitor-60s"/>
          <op name="start" timeout="90s" interval="0" id="files-start-0"/>
          <op name="stop" timeout="90s" interval="0" id="files-stop-0"/>
        </operations>
      </primitive>
    </resources>
    <constraints>
      <rsc_colocation id="files-with-drbd" score="INFINITY" rsc="files" with-rsc="drbd-clone" with-rsc-role="Promoted"/>
      <rsc_order id="drbd-then-files" kind="Mandatory" first="drbd-clone" first-action="promote" then="files" then-action="start"/>
    </constraints>
    <rsc_defaults>
      <meta_attributes id="rsc-options">
        <nvpair name="resource-stickiness" value="100" id="rsc-options-resource-stickiness"/>
      </meta_attributes>
    </rsc_defaults>
  </configuration>
  <status>
    <node_state id="2" uname="c2" in_ccm="true" crmd="online" crm-debug-origin="quorate" join="member" expected="member" followed-since-boot="true">
      <lrm id="2">
        <lrm_resources>
          <lrm_resource id="power-1" type="fence_laboratory" class="stonith">
            <lrm_rsc_op id="power-1_last_0" operation_key="power-1_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="5:3:7:80a95fe1-d48f-6632-17db-f8b0a5daaab5" transition-magic="0:7;5:3:7:80a95fe1-d48f-6632-17db-f8b0a5daaab5" exit-reason="" on_node="c2" call-id="1" rc-code="7" op-status="0" interval="0" last-rc-change="1798506942" exec-time="0" queue-time="0" op-digest="f0d9eb4452e31aa9e9d1eb7ba1ee5489"/>
          </lrm_resource>
          <lrm_resource id="power-2" type="fence_laboratory" class="stonith">
            <lrm_rsc_op id="power-2_last_0" operation_key="power-2_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="10:3:0:80a95fe1-d48f-6632-17db-f8b0a5daaab5" transition-magic="0:0;10:3:0:80a95fe1-d48f-6632-17db-f8b0a5daaab5" exit-reason="" on_node="c2" call-id="5" rc-code="0" op-status="0" interval="0" last-rc-change="1798506943" exec-time="3339" queue-time="0" op-digest="26f32e7819b0d57bd6b0a7d4cf8d12cd"/>
          </lrm_resource>
          <lrm_resource id="drbd" type="drbd" class="ocf" provider="linbit">
            <lrm_rsc_op id="drbd_last_0" operation_key="drbd_promote_0" operation="promote" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="7:4:0:80a95fe1-d48f-6632-17db-f8b0a5daaab5" transition-magic="0:0;7:4:0:80a95fe1-d48f-6632-17db-f8b0a5daaab5" exit-reason="" on_node="c2" call-id="7" rc-code="0" op-status="0" interval="0" last-rc-change="1798506951" exec-time="1545" queue-time="0" op-digest="80bbc9ebdcfaaca39d9aafbee0d90d90" op-force-restart="  drbd_resource  " op-restart-digest="80bbc9ebdcfaaca39d9aafbee0d90d90"/>
            <lrm_rsc_op id="drbd_monitor_9000" operation_key="drbd_monitor_9000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="8:4:8:80a95fe1-d48f-6632-17db-f8b0a5daaab5" transition-magic="0:8;8:4:8:80a95fe1-d48f-6632-17db-f8b0a5daaab5" exit-reason="" on_node="c2" call-id="9" rc-code="8" op-status="0" interval="9000" last-rc-change="1798506955" exec-time="3110" queue-time="0" op-digest="84f67bd486e12b6c71b349341628af43"/>
          </lrm_resource>
          <lrm_resource id="files" type="Filesystem" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="files_last_0" operation_key="files_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="36:4:0:80a95fe1-d48f-6632-17db-f8b0a5daaab5" transition-magic="0:0;36:4:0:80a95fe1-d48f-6632-17db-f8b0a5daaab5" exit-reason="" on_node="c2" call-id="10" rc-code="0" op-status="0" interval="0" last-rc-change="1798506955" exec-time="3949" queue-time="0" op-digest="843d299e21fa592a2313751303c91a0e"/>
            <lrm_rsc_op id="files_monitor_60000" operation_key="files_monitor_60000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="37:4:0:80a95fe1-d48f-6632-17db-f8b0a5daaab5" transition-magic="0:0;37:4:0:80a95fe1-d48f-6632-17db-f8b0a5daaab5" exit-reason="" on_node="c2" call-id="11" rc-code="0" op-status="0" interval="60000" last-rc-change="1798506959" exec-time="1815" queue-time="0" op-digest="583f85621b7b80349dfdacfadac325ce"/>
          </lrm_resource>
        </lrm_resources>
      </lrm>
      <transient_attributes id="2">
        <instance_attributes id="status-2">
          <nvpair id="status-2-master-drbd" name="master-drbd" value="10000"/>
        </instance_attributes>
      </transient_attributes>
    </node_state>
    <node_state id="1" uname="c1" in_ccm="true" crmd="online" crm-debug-origin="quorate" join="member" expected="member" followed-since-boot="true">
      <lrm id="1">
        <lrm_resources>
          <lrm_resource id="power-1" type="fence_laboratory" class="stonith">
            <lrm_rsc_op id="power-1_last_0" operation_key="power-1_start_0" operation="start" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="9:3:0:80a95fe1-d48f-6632-17db-f8b0a5daaab5" transition-magic="0:0;9:3:0:80a95fe1-d48f-6632-17db-f8b0a5daaab5" exit-reason="" on_node="c1" call-id="5" rc-code="0" op-status="0" interval="0" last-rc-change="1798506943" exec-time="2188" queue-time="0" op-digest="f0d9eb4452e31aa9e9d1eb7ba1ee5489"/>
          </lrm_resource>
          <lrm_resource id="power-2" type="fence_laboratory" class="stonith">
            <lrm_rsc_op id="power-2_last_0" operation_key="power-2_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="2:3:7:80a95fe1-d48f-6632-17db-f8b0a5daaab5" transition-magic="0:7;2:3:7:80a95fe1-d48f-6632-17db-f8b0a5daaab5" exit-reason="" on_node="c1" call-id="2" rc-code="7" op-status="0" interval="0" last-rc-change="1798506942" exec-time="0" queue-time="0" op-digest="26f32e7819b0d57bd6b0a7d4cf8d12cd"/>
          </lrm_resource>
          <lrm_resource id="drbd" type="drbd" class="ocf" provider="linbit">
            <lrm_rsc_op id="drbd_last_0" operation_key="drbd_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="3:3:7:80a95fe1-d48f-6632-17db-f8b0a5daaab5" transition-magic="0:0;3:3:7:80a95fe1-d48f-6632-17db-f8b0a5daaab5" exit-reason="" on_node="c1" call-id="3" rc-code="0" op-status="0" interval="0" last-rc-change="1798506942" exec-time="6665" queue-time="0" op-digest="80bbc9ebdcfaaca39d9aafbee0d90d90" op-force-restart="  drbd_resource  " op-restart-digest="80bbc9ebdcfaaca39d9aafbee0d90d90"/>
            <lrm_rsc_op id="drbd_monitor_11000" operation_key="drbd_monitor_11000" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="11:4:0:80a95fe1-d48f-6632-17db-f8b0a5daaab5" transition-magic="0:0;11:4:0:80a95fe1-d48f-6632-17db-f8b0a5daaab5" exit-reason="" on_node="c1" call-id="8" rc-code="0" op-status="0" interval="11000" last-rc-change="1798506955" exec-time="1870" queue-time="0" op-digest="84f67bd486e12b6c71b349341628af43"/>
          </lrm_resource>
          <lrm_resource id="files" type="Filesystem" class="ocf" provider="heartbeat">
            <lrm_rsc_op id="files_last_0" operation_key="files_monitor_0" operation="monitor" crm-debug-origin="do_update_resource" crm_feature_set="3.16.1" transition-key="4:3:7:80a95fe1-d48f-6632-17db-f8b0a5daaab5" transition-magic="0:7;4:3:7:80a95fe1-d48f-6632-17db-f8b0a5daaab5" exit-reason="" on_node="c1" call-id="4" rc-code="7" op-status="0" interval="0" last-rc-change="1798506942" exec-time="6022" queue-time="0" op-digest="843d299e21fa592a2313751303c91a0e"/>
          </lrm_resource>
        </lrm_resources>
      </lrm>
      <transient_attributes id="1">
        <instance_attributes id="status-1">
          <nvpair id="status-1-master-drbd" name="master-drbd" value="10000"/>
        </instance_attributes>
      </transient_attributes>
    </node_state>
  </status>
</cib>
