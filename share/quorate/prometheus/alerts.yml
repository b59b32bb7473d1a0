# Alert rules for quorate clusters. Copy this file to the Prometheus server and name it under `rule_files` in prometheus.yml.
# Each description says what to do first. The commands are for a node of the cluster.
groups:
  - name: quorate
    rules:
      - alert: QuorateDown
        expr: |
          quorate_up == 0
          or (last_over_time(quorate_up[1d]) * 0 and on (job, instance) up == 0)
          or on (job, instance) (
            max without (alertname, alertstate, severity) (last_over_time(ALERTS{alertname="QuorateDown",alertstate="firing"}[1d])) * 0
            and on (job, instance) up == 0)
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: quorate does not answer on {{ $labels.node }} (cluster {{ $labels.cluster }})
          description: If nobody has stopped it, log in to {{ $labels.node }}. `journalctl -u quorate` says why it ended, and `systemctl start quorate` starts it.

      - alert: QuorateNoQuorum
        expr: quorate_right{right="keep"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} may not run services of cluster {{ $labels.cluster }}"
          description: This node cannot reach enough other nodes or arbiters. `quorate status` shows whom it sees, `quorate links` shows which networks are broken.

      - alert: QuorateServiceDown
        expr: |
          max by (cluster, resource) (quorate_resource_up) == 0
          unless max by (cluster, resource) (min_over_time(quorate_resource_under_way[1m])) == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Service {{ $labels.resource }} of cluster {{ $labels.cluster }} is not available
          description: "`quorate explain {{ $labels.resource }}` says why it does not run, and which command helps."

      - alert: QuorateVerdict
        expr: max by (cluster, text) (quorate_verdict{level="error",code!~"down.*|unpromoted|stuck|no-quorum"} == 1)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.cluster }}: {{ $labels.text }}"
          description: "`quorate explain` says why, and which command helps."

      - alert: QuorateResourceFailed
        expr: max by (cluster, job, node, resource) (ha_cluster_pacemaker_fail_count + on (job, instance) group_left (cluster) 0 * quorate_up) > 0
        labels:
          severity: warning
        annotations:
          summary: Resource {{ $labels.resource }} has failed on {{ $labels.node }}
          description: "`crm_mon -1` shows the error. When the cause is repaired, `crm resource cleanup {{ $labels.resource }}` forgets the failure."

      - alert: QuorateNodeUnclean
        expr: max by (cluster, job, node) (ha_cluster_pacemaker_nodes{status="unclean"} + on (job, instance) group_left (cluster) 0 * quorate_up) == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Nobody knows whether node {{ $labels.node }} still runs services
          description: Its services wait until it is fenced. `crm_mon -1` says why that takes so long. If you are certain that the node is off, run `stonith_admin --confirm {{ $labels.node }}`.

      - alert: QuorateNodeOffline
        expr: max by (cluster, job, node) (ha_cluster_pacemaker_nodes{status="online"} + on (job, instance) group_left (cluster) 0 * quorate_up) == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.node }} is not in its cluster
          description: The next failure may stop services. Start the machine, or quorate on it with `systemctl start quorate`.

      - alert: QuorateFencingFailed
        expr: max by (cluster, target) (quorate_fencing{state="failed"}) == 1
        labels:
          severity: critical
        annotations:
          summary: Node {{ $labels.target }} of cluster {{ $labels.cluster }} could not be fenced
          description: "`crm_mon -1` shows the error. Check the fence device and its network."

      - alert: QuorateNodeFenced
        expr: |
          max by (cluster, target) (quorate_fencing{state="success"}) == 1
          and max by (cluster, target) (quorate_fencing_last_time_seconds) > time() - 3600
        labels:
          severity: info
        annotations:
          summary: Node {{ $labels.target }} of cluster {{ $labels.cluster }} was fenced in the last hour
          description: "`crm history timeline` shows what led to it."

      - alert: QuorateQuestionOpen
        expr: max by (cluster, question, node) (quorate_question_open) == 1
        labels:
          severity: critical
        annotations:
          summary: Cluster {{ $labels.cluster }} waits for a decision about {{ $labels.node }}
          description: "`crm_mon -1` shows what waits. `quorate takeover now {{ $labels.node }}` allows the takeover, `quorate takeover no {{ $labels.node }}` forbids it. If you are certain that the node is off, run `stonith_admin --confirm {{ $labels.node }}`."

      # After a change of the cluster, these two keep the last answer until the doctor has checked again.
      - alert: QuorateFailoverNotReady
        expr: |
          max by (cluster, resource) (quorate_resource_failover_answer{answer="not-ready"}) == 1
          or (max by (cluster, resource) (ALERTS{alertname="QuorateFailoverNotReady"})
            and on (cluster) max by (cluster) (quorate_failover_current) == 0)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Service {{ $labels.resource }} of cluster {{ $labels.cluster }} cannot fail over
          description: If its node fails now, it stays down. `quorate doctor` says why, and which command helps.

      - alert: QuorateMayRunTwice
        expr: |
          max by (cluster, resource) (quorate_resource_may_run_twice) == 1
          or (max by (cluster, resource) (ALERTS{alertname="QuorateMayRunTwice"})
            and on (cluster) max by (cluster) (quorate_failover_current) == 0)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: A failover could run service {{ $labels.resource }} of cluster {{ $labels.cluster }} on two nodes
          description: That can destroy its data. `quorate doctor` says which protection is missing.

      - alert: QuorateFailoverUnknown
        expr: |
          min by (cluster) (quorate_failover_answer{answer="unknown"}) == 1
          or max by (cluster) (quorate_failover_check_time_seconds) < time() - 3600
        for: 3h
        labels:
          severity: warning
        annotations:
          summary: Nobody has known for hours whether the services of cluster {{ $labels.cluster }} can fail over
          description: "`quorate doctor`, run as root, checks now and says what it cannot check."

      - alert: QuorateLinkDown
        expr: |
          quorate_link_up == 0
          and on (job, instance, peer) label_replace(ha_cluster_pacemaker_nodes{status="online"} == 1, "peer", "$1", "node", "(.*)")
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Heartbeat link {{ $labels.link }} from {{ $labels.instance }} to {{ $labels.peer }} is down
          description: The nodes still see each other over another link. Check the cable, the switch and the firewall. `quorate links` shows all links.

      - alert: QuorateArbiterSilent
        expr: max by (cluster, arbiter) (quorate_arbiter_silent) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Arbiter {{ $labels.arbiter }} of cluster {{ $labels.cluster }} does not answer
          description: If a node fails now, the others may have to stop. `quorate arbiters` shows the error.

      - alert: QuorateDiskUnhealthy
        expr: (ha_cluster_sbd_devices{status="unhealthy"} + on (job, instance) group_left (cluster) 0 * quorate_up) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Quorum disk {{ $labels.device }} does not work on {{ $labels.instance }}"
          description: "`quorate disk check` on this node says what is wrong."

      - alert: QuorateWarnings
        expr: max by (cluster) (quorate_warnings) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.cluster }} shows warnings
          description: "`crm_mon -1` shows them at the top. `quorate doctor` names the commands that repair them."

      - alert: QuorateMaintenanceForgotten
        expr: max by (cluster, job) (ha_cluster_pacemaker_maintenance_mode_enabled + on (job, instance) group_left (cluster) 0 * quorate_up) == 1
        for: 1d
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.cluster }} has been in maintenance mode for a day
          description: It repairs nothing and takes nothing over. `crm configure property maintenance-mode=false` ends this.

      - alert: QuorateVersionsDiffer
        expr: count by (cluster) (count by (cluster, version) (quorate_info)) > 1
        for: 1d
        labels:
          severity: info
        annotations:
          summary: The nodes of cluster {{ $labels.cluster }} have had different versions of quorate for a day
          description: Finish the upgrade. `quorate status` tells the version of a node.

      - alert: QuorateDrbdSplitBrain
        expr: (ha_cluster_drbd_split_brain + on (job, instance) group_left (cluster) 0 * quorate_up) == 1
        labels:
          severity: critical
        annotations:
          summary: "DRBD resource {{ $labels.resource }} has a split brain on {{ $labels.instance }}"
          description: Both nodes have changed their data. Decide which data to keep, then connect the other node with `drbdadm connect --discard-my-data {{ $labels.resource }}`.

      - alert: QuorateDrbdDegraded
        expr: (quorate_drbd_replica_current + on (job, instance) group_left (cluster) 0 * quorate_up) == 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: DRBD resource {{ $labels.resource }} has no current copy on a peer of {{ $labels.instance }}
          description: If this node fails now, data is lost. `drbdadm status {{ $labels.resource }}` shows the state of each disk.

      - alert: QuorateStorageNotWhole
        expr: max by (cluster, set) (quorate_storage_whole) == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Storage set {{ $labels.set }} of cluster {{ $labels.cluster }} is not whole
          description: It lacks a disk or a copy of its write cache, or it copies a disk. `quorate storage status` shows which, and which failure the set cannot tolerate.

      - alert: QuorateStorageAway
        expr: max by (cluster, set) (quorate_storage_at_home) == 0
        for: 1d
        labels:
          severity: info
        annotations:
          summary: Storage set {{ $labels.set }} of cluster {{ $labels.cluster }} was taken over a day ago
          description: When its controller works again, type `quorate storage give-back {{ $labels.set }}`.
