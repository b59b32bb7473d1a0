<cib crm_feature_set="3.20.1" validate-with="pacemaker-3.9" epoch="9" num_updates="0" admin_epoch="0">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="cib-bootstrap-options-two-nodes-without-defence" name="two-nodes-without-defence" value="refused"/>
        <nvpair id="cib-bootstrap-options-maintenance-mode" name="maintenance-mode" value="true"/>
        <nvpair id="cib-bootstrap-options-startup-fencing" name="startup-fencing" value="false"/>
        <nvpair id="cib-bootstrap-options-have-watchdog" name="have-watchdog" value="false"/>
        <nvpair id="cib-bootstrap-options-dc-version" name="dc-version" value="quorate-0.3.0"/>
        <nvpair id="cib-bootstrap-options-cluster-infrastructure" name="cluster-infrastructure" value="quorate"/>
        <nvpair id="cib-bootstrap-options-cluster-name" name="cluster-name" value="pair"/>
        <nvpair id="cib-bootstrap-options-failover-time" name="failover-time" value="auto"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="n1"/>
      <node id="2" uname="n2"/>
    </nodes>
    <resources>
      <group id="web">
        <meta_attributes id="web-meta_attributes">
          <nvpair id="web-meta_attributes-overlap" name="overlap" value="harmless"/>
          <nvpair id="web-meta_attributes-imported-from" name="imported-from" value="keepalived"/>
          <nvpair id="web-meta_attributes-resource-stickiness" name="resource-stickiness" value="1"/>
          <nvpair id="web-meta_attributes-maintenance" name="maintenance" value="true"/>
          <nvpair id="web-meta_attributes-import-digest" name="import-digest" value="fee2d91a"/>
        </meta_attributes>
        <primitive id="ip-192.0.2.100" class="ocf" provider="quorate" type="address">
          <instance_attributes id="ip-192.0.2.100-instance_attributes">
            <nvpair id="ip-192.0.2.100-instance_attributes-ip" name="ip" value="192.0.2.100"/>
            <nvpair id="ip-192.0.2.100-instance_attributes-cidr_netmask" name="cidr_netmask" value="24"/>
            <nvpair id="ip-192.0.2.100-instance_attributes-nic" name="nic" value="eth0"/>
            <nvpair id="ip-192.0.2.100-instance_attributes-broadcast" name="broadcast" value="0.0.0.0"/>
          </instance_attributes>
          <operations>
            <op id="ip-192.0.2.100-monitor-10s" name="monitor" interval="10s" timeout="20s"/>
          </operations>
        </primitive>
      </group>
    </resources>
    <constraints>
      <rsc_location id="web-priority-100-on-n1" rsc="web">
        <rule id="web-priority-100-on-n1-rule" score="10000">
          <expression id="web-priority-100-on-n1-rule-expression" attribute="#uname" operation="eq" value="n1"/>
        </rule>
      </rsc_location>
      <rsc_location id="web-priority-99-on-n2" rsc="web">
        <rule id="web-priority-99-on-n2-rule" score="9900">
          <expression id="web-priority-99-on-n2-rule-expression" attribute="#uname" operation="eq" value="n2"/>
        </rule>
      </rsc_location>
    </constraints>
  </configuration>
  <status/>
</cib>
