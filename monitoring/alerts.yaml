# Alert rules for Prometheus. They expect the servers of a cluster in a job named futurestore: see docs/guides/monitoring.md.
groups:
  - name: futurestore-servers
    rules:
      - alert: FuturestoreServerDown
        expr: up{job="futurestore"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The Futurestore server {{ $labels.instance }} is down
          description: Unless it is rebooting, run systemctl status futurestore-server there.
      - alert: FuturestoreServerStaysDown
        expr: up{job="futurestore"} == 0
        # Longer than the ten minutes that futurestore reboot gives a machine to come back.
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: The Futurestore server {{ $labels.instance }} has been down for 15 minutes
          description: Run systemctl status futurestore-server there. The cluster works only while a majority of its servers is up.
      - alert: FuturestoreMajorityDown
        # FuturestoreWithoutLeader needs a server that still reports.
        expr: avg by (job) (up{job="futurestore"}) <= 0.5
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No majority of the servers of {{ $labels.job }} is up
          description: The cluster has no leader, and accepts no writes. Run systemctl status futurestore-server on the servers that are down.
      - alert: FuturestoreNotScraped
        expr: absent(up{job="futurestore"})
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Prometheus scrapes no Futurestore server
          description: Put the servers into a job named futurestore. Otherwise no alert fires when one is down.
      - alert: FuturestoreWithoutLeader
        expr: futurestore_has_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The Futurestore server {{ $labels.instance }} has no leader
          description: It cannot reach a majority of the servers. Run futurestore status.
      - alert: FuturestoreServerStalled
        expr: futurestore_ready == 0 and futurestore_has_leader == 1 and futurestore_draining == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The Futurestore server {{ $labels.instance }} is running, but cannot serve agents
          description: Its disk may hang, or its peers may not hear it. Run futurestore doctor there.
      - alert: FuturestoreCertificateExpires
        # A short-lived one is renewed late, so it must also be in the last fifth of its life.
        expr: >-
          futurestore_certificate_expiration_timestamp_seconds - time() < 21 * 86400
          unless futurestore_certificate_expiration_timestamp_seconds - time() >
          (time() - futurestore_certificate_start_timestamp_seconds) / 4
        labels: { severity: warning }
        annotations:
          summary: The certificate {{ $labels.subject }} on {{ $labels.instance }} expires within 21 days
          description: Renew it. futurestore status shows how.
      - alert: FuturestoreAgentCertificatesExpire
        # Summed, so that an agent that moves to another server does not end the alert.
        expr: sum by (job) (futurestore_agent_certificates_expiring) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} agents are connected with a certificate that expires soon'
          description: futurestore status names them. Renew their certificates, or they will be disconnected.
      - alert: FuturestoreRevocationListExpires
        # A short-lived one is renewed late, so it must also be in the last fifth of its life.
        expr: >-
          futurestore_revocation_list_expiration_timestamp_seconds - time() < 86400
          unless futurestore_revocation_list_expiration_timestamp_seconds - time() >
          (time() - futurestore_revocation_list_start_timestamp_seconds) / 4
        labels: { severity: critical }
        annotations:
          summary: The revocation list of the realm {{ $labels.realm }} on {{ $labels.instance }} expires within a day
          description: Replace it. The realm's agents are refused once it has expired.
      - alert: FuturestoreClockIsWrong
        expr: abs(futurestore_clock_ahead_seconds) > 60 or abs(futurestore_cluster_time_ahead_seconds) > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The clock of {{ $labels.instance }} differs from those of the other servers, or from cluster time
          description: Check the time synchronisation of that machine. If its clock is right, futurestore status gives the fix.
      - alert: FuturestoreDataDamaged
        expr: futurestore_data_damaged == 1
        labels: { severity: critical }
        annotations:
          summary: The data directory of {{ $labels.instance }} is damaged
          description: Its memory is intact. Run futurestore snapshot save --stale before it stops, and then replace the server.
      - alert: FuturestoreDiskFillsUp
        expr: futurestore_disk_available_bytes < 2 * futurestore_data_bytes or futurestore_disk_available_bytes < 1e9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The data disk of {{ $labels.instance }} has only {{ $value | humanize1024 }}B free
          description: Free some space. A server exits when it cannot write.
      - alert: FuturestoreStoreFillsUp
        # Servers report their largest holders from 70 % of the size limit.
        expr: max without (instance) (futurestore_store_holder_bytes)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The store is nearly full, and {{ $labels.principal }} holds {{ $value | humanize1024 }}B
          description: Delete keys, or raise limits.store_size. From 80 % of that limit, the largest holders are refused.
      - alert: FuturestorePolicyDrift
        expr: futurestore_policy_drift == 1
        # Longer than Puppet's default run interval, in which one server has a change and the others do not.
        for: 45m
        labels: { severity: critical }
        annotations:
          summary: The managed policy file of {{ $labels.instance }} is not in effect
          description: An administrator who is removed from that file keeps all permissions. futurestore status shows how to apply it.
      - alert: FuturestorePoliciesDiffer
        expr: max by (job) (futurestore_servers_with_other_policies) > 0
        # As above: Puppet changes one server after the other.
        for: 45m
        labels: { severity: critical }
        annotations:
          summary: The servers of {{ $labels.job }} enforce different policies
          description: One server may grant what another refuses. futurestore status names the servers, and shows how to fix it.
      - alert: FuturestoreFounderNeverReached
        expr: max by (job) (futurestore_unreached_founders) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: A listed server has never joined {{ $labels.job }}
          description: If it already has data, there are now two clusters. futurestore status names the server.
      - alert: FuturestoreBackupStale
        expr: time() - futurestore_backup_last_success_timestamp_seconds > futurestore_backup_interval_seconds + 1800
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The backup of {{ $labels.instance }} is overdue
          description: futurestore status shows why it failed.
      - alert: FuturestoreWithoutBackup
        expr: count by (job) (futurestore_build_info) unless count by (job) (futurestore_backup_interval_seconds)
        for: 1h
        labels: { severity: info }
        annotations:
          summary: No Futurestore server saves snapshots
          description: Set backup.to_keys. Silence this alert if you save snapshots in another way.
      - alert: FuturestoreOrchestratorFails
        expr: increase(futurestore_orchestrator_failures_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: The orchestrator on {{ $labels.instance }} has errors
          description: Plans and turns may be delayed. The server's log has the errors.
      - alert: FuturestoreSurveyMissing
        expr: count by (job) (futurestore_is_leader == 1) unless count by (job) (time() - futurestore_survey_timestamp_seconds < 1800)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The Futurestore leader reports nothing about nodes, plans, turns and waits
          description: Their alerts cannot fire. The leader's log has the reason.

  # Only the leader reports these metrics. last_over_time bridges the gap when another server becomes the leader.
  - name: futurestore-site
    rules:
      - alert: FuturestoreNodesOffline
        expr: max by (job) (last_over_time(futurestore_offline_nodes[3m])) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} nodes are offline'
          description: futurestore nodes lists them. Remove a decommissioned node with futurestore nodes --forget NODE.
      - alert: FuturestoreNodeRunsFailed
        expr: max by (job) (last_over_time(futurestore_failed_nodes[3m])) > 0
        # Allows time for the next Puppet run to succeed.
        for: 45m
        labels: { severity: warning }
        annotations:
          summary: The last run failed on {{ $value }} nodes
          description: futurestore nodes shows the causes.
      - alert: FuturestorePlanFailed
        expr: time() - max by (job, plan) (last_over_time(futurestore_plan_failed_timestamp_seconds[3m])) < 3600
        labels: { severity: info }
        annotations:
          summary: The last run of the plan {{ $labels.plan }} failed
          description: futurestore plan list shows the cause.
      - alert: FuturestoreScheduleFailed
        expr: time() - max by (job, schedule) (last_over_time(futurestore_schedule_failed_timestamp_seconds[3m])) < 86400
        labels: { severity: warning }
        annotations:
          summary: The last run of the schedule {{ $labels.schedule }} failed or did not start
          description: futurestore schedule list shows the cause.
      - alert: FuturestoreTurnHeldTooLong
        expr: max by (job, turn) (last_over_time(futurestore_turn_held_seconds[3m])) > 3600
        labels: { severity: warning }
        annotations:
          summary: A node has held the turn {{ $labels.turn }} for {{ $value | humanizeDuration }}
          description: Other nodes cannot get it. futurestore turns shows the node, and what to do.
      - alert: FuturestoreWaitsStuck
        expr: max by (job) (last_over_time(futurestore_stuck_wait_seconds[3m])) > 900
        labels: { severity: warning }
        annotations:
          summary: A wait has been stuck for {{ $value | humanizeDuration }}
          description: No producer is working on the value. futurestore waits shows the next step.
      - alert: FuturestoreRerunsHeld
        expr: max by (job, code) (last_over_time(futurestore_rerun_held_nodes{code=~"bad_change|mass_loss"}[1m])) > 0
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} nodes are held from a dangerous change ({{ $labels.code }})'
          description: Their next regular Puppet run will apply it. futurestore reruns shows the change.
      - alert: FuturestoreNodesOutdated
        # Two regular Puppet runs should have applied the change by then.
        expr: max by (job) (last_over_time(futurestore_rerun_outdated_seconds[3m])) > 3900
        labels: { severity: warning }
        annotations:
          summary: A node has lacked a change for {{ $value | humanizeDuration }}
          description: futurestore reruns shows the node, and why it is not rerun.
      - alert: FuturestorePuppetDbServiceDown
        expr: min by (job) (last_over_time(futurestore_rerun_puppetdb_up[3m])) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The PuppetDB service has stopped, or cannot reach PuppetDB
          description: Exported resources and queries cause no reruns. futurestore reruns shows the cause.
      - alert: FuturestoreRerunsNotPermitted
        expr: min by (job) (last_over_time(futurestore_rerun_permitted[3m])) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Reruns lack the permissions that they need
          description: They use those of the writer of reruns/settings. Restore its policies, or write the settings as another client.
