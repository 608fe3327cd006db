# promtool test rules alerts_test.yml
#
# Each alert is silent at first, and then fires with its exact texts. Where an alert is about one
# node, "a" stays within the limit and "b" does not.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: BinderyNodeDown
    interval: 1m
    input_series:
      - {series: 'up{job="bindery",instance="a"}', values: "1x30"}
      - {series: 'up{job="bindery",instance="b"}', values: "0x30"}
    alert_rule_test:
      - {eval_time: 0m, alertname: BinderyNodeDown, exp_alerts: []}
      - eval_time: 2m
        alertname: BinderyNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, instance: b, job: bindery}
            exp_annotations:
              summary: "b is unreachable"
              description: "The cluster keeps working while a majority of the voters is up."
  - name: BinderyNoLeader
    interval: 1m
    input_series:
      - {series: 'bindery_raft_leader_known{instance="a"}', values: "1x10 0x20"}
      - {series: 'bindery_raft_leader_known{instance="b"}', values: "0x30"}
    alert_rule_test:
      - {eval_time: 10m, alertname: BinderyNoLeader, exp_alerts: []}
      - eval_time: 13m
        alertname: BinderyNoLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "The cluster has no leader and cannot accept writes"
              description: "No majority of the voters can reach each other, or a rebooted node is waiting for one that is down. Reads return the last applied state."
  - name: BinderyNoLeader while all nodes are down
    interval: 1m
    input_series:
      - {series: 'bindery_raft_leader_known{instance="a"}', values: "1x10 stale"}
    alert_rule_test:
      - {eval_time: 10m, alertname: BinderyNoLeader, exp_alerts: []}
      - eval_time: 13m
        alertname: BinderyNoLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "The cluster has no leader and cannot accept writes"
              description: "No majority of the voters can reach each other, or a rebooted node is waiting for one that is down. Reads return the last applied state."
  - name: BinderyOldClusterRuns
    interval: 1m
    input_series:
      - {series: 'bindery_raft_foreign_caller{instance="a"}', values: "0x30"}
      - {series: 'bindery_raft_foreign_caller{instance="b"}', values: "0x10 1x20"}
    alert_rule_test:
      - {eval_time: 12m, alertname: BinderyOldClusterRuns, exp_alerts: []}
      - eval_time: 14m
        alertname: BinderyOldClusterRuns
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "A node of another cluster takes these nodes for its members"
              description: "After a restore or a recovery, the old nodes serve old data, and may take writes that this cluster never sees."
  - name: BinderyMemberUnwatched
    interval: 1m
    input_series:
      - {series: 'up{job="bindery",instance="a"}', values: "1x90"}
      - {series: 'up{job="bindery",instance="b"}', values: "0x90"}
      - {series: 'bindery_raft_members{instance="a",votes="yes"}', values: "2x90"}
      - {series: 'bindery_raft_members{instance="a",votes="no"}', values: "0x40 1x50"}
    alert_rule_test:
      - {eval_time: 60m, alertname: BinderyMemberUnwatched, exp_alerts: []}
      - eval_time: 75m
        alertname: BinderyMemberUnwatched
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "Prometheus does not scrape all 3 members"
              description: "No alert covers the others, and some alerts stay silent while one of them leads."
  - name: BinderyNodeCutOff
    interval: 1m
    input_series:
      - {series: 'bindery_raft_leader_known{instance="a"}', values: "1x10 0x20"}
      - {series: 'bindery_raft_leader_known{instance="b"}', values: "1x4 0x26"}
    alert_rule_test:
      - {eval_time: 6m, alertname: BinderyNodeCutOff, exp_alerts: []}
      - eval_time: 8m
        alertname: BinderyNodeCutOff
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: "b is running, but does not hear the leader"
              description: "The node receives no changes, so the cluster survives one failure less."
      # Without any leader, BinderyNoLeader speaks for all nodes.
      - {eval_time: 15m, alertname: BinderyNodeCutOff, exp_alerts: []}
  - name: BinderyPeerStalled
    interval: 1m
    input_series:
      - {series: 'bindery_raft_peer_contact_seconds{instance="a",peer="b"}', values: "0+60x10"}
      - {series: 'bindery_raft_peer_contact_seconds{instance="a",peer="c"}', values: "0.1x10"}
      - {series: 'bindery_raft_peer_lag_entries{instance="a",peer="b"}', values: "1x10"}
      - {series: 'bindery_raft_peer_lag_entries{instance="a",peer="c"}', values: "1x10"}
      - {series: 'bindery_raft_peer_lag_entries{instance="a",peer="d"}', values: "_ 7x9"}
    alert_rule_test:
      - {eval_time: 1m, alertname: BinderyPeerStalled, exp_alerts: []}
      - eval_time: 2m
        alertname: BinderyPeerStalled
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, peer: d}
            exp_annotations:
              summary: "d has stopped following the leader"
              description: "The node is down or cut off, or its disk hangs. It stores no new writes."
          - exp_labels: {severity: warning, instance: a, peer: b}
            exp_annotations:
              summary: "b has stopped following the leader"
              description: "The node is down or cut off, or its disk hangs. It stores no new writes."
  - name: BinderyLeaderUnstable
    interval: 1m
    input_series:
      - {series: 'bindery_raft_term{instance="a"}', values: "3x30"}
      - {series: 'bindery_raft_term{instance="b"}', values: "10+2x30"}
    alert_rule_test:
      - {eval_time: 4m, alertname: BinderyLeaderUnstable, exp_alerts: []}
      - eval_time: 6m
        alertname: BinderyLeaderUnstable
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: "The Raft term has changed 6 times in 15 minutes"
              description: "Elections are frequent. Look for packet loss, and for disk or CPU stalls longer than the election timeout."
  - name: BinderyReadsUnconfirmed
    interval: 1m
    input_series:
      - {series: 'bindery_reads_unconfirmed{instance="a"}', values: "0x30"}
      - {series: 'bindery_reads_unconfirmed{instance="b"}', values: "1x30"}
    alert_rule_test:
      - {eval_time: 0m, alertname: BinderyReadsUnconfirmed, exp_alerts: []}
      - eval_time: 2m
        alertname: BinderyReadsUnconfirmed
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: "b serves reads from its last applied state"
              description: "The node cannot reach a quorum, so its data may be stale."
  - name: BinderyLagging
    interval: 1m
    input_series:
      - {series: 'bindery_raft_commit_index{instance="a"}', values: "2500000x30"}
      - {series: 'bindery_raft_commit_index{instance="b"}', values: "2000x30"}
      - {series: 'bindery_raft_applied_index{instance="a"}', values: "2495000x30"}
      - {series: 'bindery_raft_applied_index{instance="b"}', values: "1000x30"}
    alert_rule_test:
      - {eval_time: 4m, alertname: BinderyLagging, exp_alerts: []}
      - eval_time: 7m
        alertname: BinderyLagging
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: "b is 2499000 log entries behind"
              description: "The node applies writes more slowly than the cluster commits them. Check its disk and CPU."
  - name: BinderyLagging at 5,000 writes per second, if b is scraped 10 s before a
    interval: 1m
    input_series:
      - {series: 'bindery_raft_commit_index{instance="a"}', values: "50000+300000x30"}
      - {series: 'bindery_raft_applied_index{instance="b"}', values: "0+300000x30"}
    alert_rule_test:
      - {eval_time: 20m, alertname: BinderyLagging, exp_alerts: []}
  - name: BinderyDiskFilling
    interval: 1m
    input_series:
      - {series: 'bindery_disk_free_bytes{instance="a"}', values: "32x30"}
      - {series: 'bindery_disk_free_bytes{instance="b"}', values: "24x30"}
      - {series: 'bindery_disk_size_bytes{instance="a"}', values: "200x30"}
      - {series: 'bindery_disk_size_bytes{instance="b"}', values: "200x30"}
    alert_rule_test:
      - {eval_time: 4m, alertname: BinderyDiskFilling, exp_alerts: []}
      - eval_time: 6m
        alertname: BinderyDiskFilling
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: "b has 12% free disk space"
              description: "Free some space, or move the data directory to a larger disk."
  - name: BinderyDiskFull
    interval: 1m
    input_series:
      - {series: 'bindery_disk_free_bytes{instance="a"}', values: "12x30"}
      - {series: 'bindery_disk_free_bytes{instance="b"}', values: "2x30"}
      - {series: 'bindery_disk_size_bytes{instance="a"}', values: "200x30"}
      - {series: 'bindery_disk_size_bytes{instance="b"}', values: "200x30"}
    alert_rule_test:
      - {eval_time: 0m, alertname: BinderyDiskFull, exp_alerts: []}
      - eval_time: 2m
        alertname: BinderyDiskFull
        exp_alerts:
          - exp_labels: {severity: critical, instance: b}
            exp_annotations:
              summary: "b has 1% free disk space"
              description: "The node stops when the disk is full. Free some space now."
  - name: BinderyMemoryExceeded
    interval: 1m
    input_series:
      - {series: 'process_resident_memory_bytes{job="bindery",instance="a"}', values: "560000000x30"}
      - {series: 'process_resident_memory_bytes{job="bindery",instance="b"}', values: "629145600x30"}
      - {series: 'bindery_memory_limit_bytes{job="bindery",instance="a"}', values: "536870912x30"}
      - {series: 'bindery_memory_limit_bytes{job="bindery",instance="b"}', values: "536870912x30"}
    alert_rule_test:
      - {eval_time: 4m, alertname: BinderyMemoryExceeded, exp_alerts: []}
      - eval_time: 6m
        alertname: BinderyMemoryExceeded
        exp_alerts:
          - exp_labels: {severity: warning, instance: b, job: bindery}
            exp_annotations:
              summary: "b uses 600MiB, which exceeds its memory limit"
              description: "Restart the node and report a bug."
  - name: BinderyConnectionsExhausted
    interval: 1m
    input_series:
      - {series: 'bindery_ldap_connections{instance="a"}', values: "890x30"}
      - {series: 'bindery_ldap_connections{instance="b"}', values: "950x30"}
      - {series: 'bindery_ldap_connections_limit{instance="a"}', values: "1000x30"}
      - {series: 'bindery_ldap_connections_limit{instance="b"}', values: "1000x30"}
    alert_rule_test:
      - {eval_time: 1m, alertname: BinderyConnectionsExhausted, exp_alerts: []}
      - eval_time: 3m
        alertname: BinderyConnectionsExhausted
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: "b is at 95% of its connection limit"
              description: "At the limit, idle connections are evicted or new clients wait. Spread clients over the nodes, or raise the memory limit."
  - name: BinderyRefusing
    interval: 1m
    input_series:
      - {series: 'bindery_ldap_operations_total{result="busy",instance="a"}', values: "0+3x30"}
      - {series: 'bindery_ldap_operations_total{result="busy",instance="b"}', values: "0+30x30"}
      - {series: 'bindery_ldap_operations_total{result="success",instance="a"}', values: "0+900x30"}
      - {series: 'bindery_ldap_operations_total{result="success",instance="b"}', values: "0+900x30"}
    alert_rule_test:
      - {eval_time: 4m, alertname: BinderyRefusing, exp_alerts: []}
      - eval_time: 20m
        alertname: BinderyRefusing
        exp_alerts:
          - exp_labels: {severity: warning, instance: b, result: busy}
            exp_annotations:
              summary: "b fails 0.5 requests per second with result busy"
              description: "The diagnostic messages and the node's log say why."
  - name: BinderyPassThroughFails
    interval: 1m
    input_series:
      - {series: 'bindery_pass_through_answered_total{instance="a"}', values: "0+10x60"}
      - {series: 'bindery_pass_through_unanswered_total{instance="a"}', values: "0+1x60"}
      - {series: 'bindery_pass_through_answered_total{instance="b"}', values: "7x30 7+5x30"}
      - {series: 'bindery_pass_through_unanswered_total{instance="b"}', values: "0+1x30 30x30"}
      - {series: 'bindery_pass_through_answered_total{instance="c"}', values: "0x60"}
      - {series: 'bindery_pass_through_unanswered_total{instance="c"}', values: "0x60"}
    alert_rule_test:
      - {eval_time: 4m, alertname: BinderyPassThroughFails, exp_alerts: []}
      - eval_time: 20m
        alertname: BinderyPassThroughFails
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: "b cannot verify passwords on the other server"
              description: "Most accounts with a {SASL} password cannot log in. The node's log says why."
      - {eval_time: 40m, alertname: BinderyPassThroughFails, exp_alerts: []}
  - name: BinderyPasswordGuessing
    interval: 1m
    input_series:
      - {series: 'bindery_ldap_operations_total{operation="bind",result="invalidCredentials",instance="a"}', values: "0+180x30"}
      - {series: 'bindery_ldap_operations_total{operation="bind",result="busy",instance="b"}', values: "0+240x30"}
      - {series: 'bindery_ldap_operations_total{operation="bind",result="success",instance="a"}', values: "0+900x30"}
      - {series: 'bindery_ldap_operations_total{operation="bind",result="success",instance="b"}', values: "0+900x30"}
    alert_rule_test:
      - {eval_time: 4m, alertname: BinderyPasswordGuessing, exp_alerts: []}
      - eval_time: 20m
        alertname: BinderyPasswordGuessing
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "7 logins per second are failing"
              description: "Someone is guessing passwords, or an application uses an old one. The access log shows the source."
  - name: BinderyUnindexedSearches
    interval: 1m
    input_series:
      - {series: 'bindery_ldap_unindexed_searches_total{instance="a"}', values: "0+2x30"}
      - {series: 'bindery_ldap_unindexed_searches_total{instance="b"}', values: "0+60x30"}
    alert_rule_test:
      - {eval_time: 14m, alertname: BinderyUnindexedSearches, exp_alerts: []}
      - eval_time: 25m
        alertname: BinderyUnindexedSearches
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: "b is running unindexed searches"
              description: "Find them with \"bindery top\", then run \"bindery index add\"."
  - name: BinderyCheckpointOverdue
    interval: 1m
    input_series:
      - {series: 'bindery_checkpoint_age_seconds{instance="a"}', values: "9000x30"}
      - {series: 'bindery_checkpoint_age_seconds{instance="b"}', values: "9000x30"}
      - {series: 'bindery_checkpoint_behind_entries{instance="a"}', values: "0x30"}
      - {series: 'bindery_checkpoint_behind_entries{instance="b"}', values: "17x30"}
    alert_rule_test:
      - {eval_time: 4m, alertname: BinderyCheckpointOverdue, exp_alerts: []}
      - eval_time: 6m
        alertname: BinderyCheckpointOverdue
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: "b has made no checkpoint for 2h 30m 0s"
              description: "The Raft log is growing, and the next start will be slow. Check the node's log for the cause."
  - name: BinderyCacheStalls
    interval: 1m
    input_series:
      - {series: 'bindery_cache_stall_seconds_total{instance="a"}', values: "0+3x30"}
      - {series: 'bindery_cache_stall_seconds_total{instance="b"}', values: "0+30x30"}
    alert_rule_test:
      - {eval_time: 9m, alertname: BinderyCacheStalls, exp_alerts: []}
      - eval_time: 20m
        alertname: BinderyCacheStalls
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: "Requests on b are waiting for page cache memory"
              description: "Give the node more memory."
  - name: BinderyBackupOld
    interval: 1m
    input_series:
      - {series: 'bindery_last_backup_timestamp_seconds{instance="a"}', values: "-687600x450"}
      - {series: 'bindery_last_backup_timestamp_seconds{instance="b"}', values: "-900000x450"}
    alert_rule_test:
      - {eval_time: 410m, alertname: BinderyBackupOld, exp_alerts: []}
      - eval_time: 430m
        alertname: BinderyBackupOld
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "No backup was taken in the last 8 days"
              description: "Run \"bindery backup FILE\" regularly, and keep the file elsewhere."
  - name: BinderyBackupOld without any backup
    interval: 1m
    input_series:
      - {series: 'up{job="bindery",instance="a"}', values: "1x370"}
      - {series: 'up{job="bindery",instance="b"}', values: "1x370"}
    alert_rule_test:
      - {eval_time: 350m, alertname: BinderyBackupOld, exp_alerts: []}
      - eval_time: 365m
        alertname: BinderyBackupOld
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "No backup was taken in the last 8 days"
              description: "Run \"bindery backup FILE\" regularly, and keep the file elsewhere."
  - name: BinderyCertificateEnds
    interval: 1m
    input_series:
      - {series: 'bindery_certificate_expiry_timestamp_seconds{purpose="ldap",instance="a"}', values: "9000000x120"}
      - {series: 'bindery_certificate_expiry_timestamp_seconds{purpose="ldap",instance="b"}', values: "266400x120"}
      - {series: 'bindery_certificate_expiry_timestamp_seconds{purpose="cluster",instance="a"}', values: "9000000x120"}
      - {series: 'bindery_certificate_expiry_timestamp_seconds{purpose="cluster",instance="b"}', values: "60x120"}
    alert_rule_test:
      - {eval_time: 59m, alertname: BinderyCertificateEnds, exp_alerts: []}
      - eval_time: 2h
        alertname: BinderyCertificateEnds
        exp_alerts:
          - exp_labels: {severity: warning, instance: b, purpose: ldap}
            exp_annotations:
              summary: "The ldap certificate on b expires in 3d 0h 0m 0s"
              description: "Renew the certificate. The node reloads it without a restart."
          - exp_labels: {severity: warning, instance: b, purpose: cluster}
            exp_annotations:
              summary: "The cluster certificate on b has expired"
              description: "Renew the certificate. The node reloads it without a restart."
  - name: BinderyVersionsDiffer
    interval: 1m
    input_series:
      - {series: 'bindery_build_info{version="1",instance="a"}', values: "1x450"}
      - {series: 'bindery_build_info{version="1",instance="b"}', values: "1x450"}
      - {series: 'bindery_build_info{version="2",instance="c"}', values: "_x60 1x390"}
    alert_rule_test:
      - {eval_time: 410m, alertname: BinderyVersionsDiffer, exp_alerts: []}
      - eval_time: 430m
        alertname: BinderyVersionsDiffer
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "The nodes run 2 different versions"
              description: "Finish the upgrade."
  - name: BinderyVersionsDiffer in their levels
    interval: 1m
    input_series:
      - {series: 'bindery_build_info{version="1",instance="a"}', values: "1x400"}
      - {series: 'bindery_build_info{version="1",instance="b"}', values: "1x400"}
      - {series: 'bindery_build_info{version="1",instance="c"}', values: "1x400"}
      - {series: 'bindery_feature_level_supported{instance="a"}', values: "9x400"}
      - {series: 'bindery_feature_level_supported{instance="b"}', values: "9x400"}
      - {series: 'bindery_feature_level_supported{instance="c"}', values: "_x380 9x20"}
    alert_rule_test:
      - eval_time: 370m
        alertname: BinderyVersionsDiffer
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "The nodes run 2 different versions"
              description: "Finish the upgrade."
      - {eval_time: 390m, alertname: BinderyVersionsDiffer, exp_alerts: []}
  - name: BinderyDiverged
    interval: 1m
    input_series:
      - {series: 'bindery_diverged{instance="a"}', values: "0x5"}
      - {series: 'bindery_diverged{instance="b"}', values: "1x5"}
    alert_rule_test:
      - eval_time: 2m
        alertname: BinderyDiverged
        exp_alerts:
          - exp_labels: {severity: critical, instance: b}
            exp_annotations:
              summary: "b has other data than the majority"
              description: "Run bindery verify --repair."
  - name: BinderyNotReady
    interval: 1m
    input_series:
      - {series: 'bindery_ready_for_writes{instance="a"}', values: "1x10"}
      - {series: 'bindery_ready_for_writes{instance="b"}', values: "0x10"}
      - {series: 'bindery_ready_for_writes{instance="c"}', values: "0x10"}
      - {series: 'bindery_raft_leader_known{instance="a"}', values: "1x10"}
      - {series: 'bindery_raft_leader_known{instance="b"}', values: "1x10"}
      - {series: 'bindery_raft_leader_known{instance="c"}', values: "0x10"}
    alert_rule_test:
      - {eval_time: 4m, alertname: BinderyNotReady, exp_alerts: []}
      - eval_time: 6m
        alertname: BinderyNotReady
        exp_alerts:
          - exp_labels: {severity: critical, instance: b}
            exp_annotations:
              summary: "b has a leader, but is not ready for writes"
              description: "Its /ready?write says why: a damaged store, full disks, a clock jump, or data that it still fetches."
