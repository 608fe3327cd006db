# See "Alerts" in deploy/README.md for what to do about each alert.
groups:
  - name: bindery
    rules:
      - alert: BinderyNodeDown
        expr: up{job="bindery"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is unreachable"
          description: "The cluster keeps working while a majority of the voters is up."
      - alert: BinderyNoLeader
        # If all nodes are down, there is no series.
        expr: (max(bindery_raft_leader_known) or vector(0)) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The cluster has no leader and cannot accept writes"
          description: "No majority of the voters can reach each other, or a rebooted node is waiting for one that is down. Reads return the last applied state."
      - alert: BinderyOldClusterRuns
        expr: max(bindery_raft_foreign_caller) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A node of another cluster takes these nodes for its members"
          description: "After a restore or a recovery, the old nodes serve old data, and may take writes that this cluster never sees."
      - alert: BinderyMemberUnwatched
        expr: max(sum without (votes) (bindery_raft_members)) > count(up{job="bindery"})
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus does not scrape all {{ $value }} members"
          description: "No alert covers the others, and some alerts stay silent while one of them leads."
      - alert: BinderyNodeCutOff
        # BinderyReadsUnconfirmed misses a node that nobody reads from.
        expr: bindery_raft_leader_known == 0 and on () max(bindery_raft_leader_known) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running, but does not hear the leader"
          description: "The node receives no changes, so the cluster survives one failure less."
      - alert: BinderyNotReady
        # Other alerts cover a node without a leader.
        expr: bindery_ready_for_writes == 0 and on (instance) bindery_raft_leader_known == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a leader, but is not ready for writes"
          description: "Its /ready?write says why: a damaged store, full disks, a clock jump, or data that it still fetches."
      - alert: BinderyDiverged
        expr: bindery_diverged == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has other data than the majority"
          description: "Run bindery verify --repair."
      - alert: BinderyPeerStalled
        # With few writes, no other alert notices a disk that hangs. A peer that has never
        # answered this leader has a lag, but no time of contact.
        expr: bindery_raft_peer_lag_entries unless bindery_raft_peer_contact_seconds < 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} has stopped following the leader"
          description: "The node is down or cut off, or its disk hangs. It stores no new writes."
      - alert: BinderyLeaderUnstable
        expr: changes(bindery_raft_term[15m]) > 4
        labels: {severity: warning}
        annotations:
          summary: "The Raft term has changed {{ $value }} times in 15 minutes"
          description: "Elections are frequent. Look for packet loss, and for disk or CPU stalls longer than the election timeout."
      - alert: BinderyReadsUnconfirmed
        expr: bindery_reads_unconfirmed == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} serves reads from its last applied state"
          description: "The node cannot reach a quorum, so its data may be stale."
      - alert: BinderyLagging
        # Prometheus scrapes the nodes at different moments, and the writes in between are no lag.
        expr: scalar(max(bindery_raft_commit_index offset 1m)) - bindery_raft_applied_index > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value | printf \"%.0f\" }} log entries behind"
          description: "The node applies writes more slowly than the cluster commits them. Check its disk and CPU."
      - alert: BinderyDiskFilling
        expr: bindery_disk_free_bytes / bindery_disk_size_bytes < 0.15
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} free disk space"
          description: "Free some space, or move the data directory to a larger disk."
      - alert: BinderyDiskFull
        expr: bindery_disk_free_bytes / bindery_disk_size_bytes < 0.05
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} free disk space"
          description: "The node stops when the disk is full. Free some space now."
      - alert: BinderyMemoryExceeded
        expr: process_resident_memory_bytes{job="bindery"} > 1.1 * bindery_memory_limit_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanize1024 }}B, which exceeds its memory limit"
          description: "Restart the node and report a bug."
      - alert: BinderyConnectionsExhausted
        expr: bindery_ldap_connections / bindery_ldap_connections_limit > 0.9
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is at {{ $value | humanizePercentage }} of its connection limit"
          description: "At the limit, idle connections are evicted or new clients wait. Spread clients over the nodes, or raise the memory limit."
      - alert: BinderyRefusing
        expr: sum by (instance, result) (rate(bindery_ldap_operations_total{result=~"busy|unavailable|other"}[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} fails {{ $value | printf \"%.1f\" }} requests per second with result {{ $labels.result }}"
          description: "The diagnostic messages and the node's log say why."
      - alert: BinderyPassThroughFails
        # Logins are too rare for BinderyRefusing in a small organisation.
        expr: increase(bindery_pass_through_unanswered_total[15m]) > increase(bindery_pass_through_answered_total[15m])
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot verify passwords on the other server"
          description: "Most accounts with a {SASL} password cannot log in. The node's log says why."
      - alert: BinderyPasswordGuessing
        expr: sum(rate(bindery_ldap_operations_total{operation="bind",result=~"invalidCredentials|busy"}[5m])) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} logins per second are failing"
          description: "Someone is guessing passwords, or an application uses an old one. The access log shows the source."
      - alert: BinderyUnindexedSearches
        expr: rate(bindery_ldap_unindexed_searches_total[15m]) > 0.05
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running unindexed searches"
          description: "Find them with \"bindery top\", then run \"bindery index add\"."
      - alert: BinderyCheckpointOverdue
        # "and" keeps the value of its left side.
        expr: bindery_checkpoint_age_seconds > 7200 and bindery_checkpoint_behind_entries > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has made no checkpoint for {{ $value | humanizeDuration }}"
          description: "The Raft log is growing, and the next start will be slow. Check the node's log for the cause."
      - alert: BinderyCacheStalls
        expr: rate(bindery_cache_stall_seconds_total[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Requests on {{ $labels.instance }} are waiting for page cache memory"
          description: "Give the node more memory."
      - alert: BinderyBackupOld
        expr: time() - max(bindery_last_backup_timestamp_seconds) > 8 * 86400 or absent(bindery_last_backup_timestamp_seconds)
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "No backup was taken in the last 8 days"
          description: "Run \"bindery backup FILE\" regularly, and keep the file elsewhere."
      - alert: BinderyCertificateEnds
        expr: bindery_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.purpose }} certificate on {{ $labels.instance }} {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}"
          description: "Renew the certificate. The node reloads it without a restart."
      - alert: BinderyVersionsDiffer
        # Builds can have one version and different levels. Old ones export no level.
        expr: >-
          count(count_values by (version) ("level",
            bindery_build_info * on (instance) group_left () bindery_feature_level_supported
            or on (instance) bindery_build_info * 0)) > 1
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "The nodes run {{ $value }} different versions"
          description: "Finish the upgrade."
