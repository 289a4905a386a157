# Alerts for a cluster of cmq 0.7 or later, for rule_files of Prometheus. See monitoring.md.
# If your targets have further labels that differ between the nodes of a cluster, add them to each "without".
groups:
  # These follow cmq's alarms. Set thresholds and severities with: cmq alarm rule set
  # Two alerts are always warnings, as in earlier releases. Delete their labels here, and "severity" in their
  # expressions, to give them the severity of their alarms.
  - name: cmq-alarms
    rules:
      # All rules that have no name of their own below, including yours and those of later releases.
      - alert: CmqAlarm
        expr: max without (instance, pod, node, zone) (cmq_alarms_by_subject{rule!~"messages-lost|failed-messages|old-messages|dead-letters|undecided-transactions|disk-filling|memory-filling|replica-missing|restart-blocked|backup-overdue|erasure-overdue|issuer-failing|site-link-down|site-behind|certificate-expiring|set-lost"}) > 0
        annotations: &alarm
          summary: "{{ $labels.rule }}: {{ $value }} firing{{ with or $labels.subject $labels.instance }} for {{ . }}{{ end }}; see cmq alarm list"
          runbook_url: "{{ $labels.runbook }}"
      - alert: CmqMessagesLost
        expr: max without (instance, pod, node, zone) (cmq_alarms_by_subject{rule="messages-lost"}) > 0
        annotations: *alarm
      - alert: CmqGivenUp
        expr: max without (instance, pod, node, zone, severity) (cmq_alarms_by_subject{rule="failed-messages"}) > 0
        labels: {severity: warning}
        annotations: *alarm
      - alert: CmqMessagesWait
        expr: max without (instance, pod, node, zone) (cmq_alarms_by_subject{rule="old-messages"}) > 0
        annotations: *alarm
      - alert: CmqDeadLetters
        expr: max without (instance, pod, node, zone) (cmq_alarms_by_subject{rule="dead-letters"}) > 0
        annotations: *alarm
      - alert: CmqUndecided
        expr: max without (instance, pod, node, zone) (cmq_alarms_by_subject{rule="undecided-transactions"}) > 0
        annotations: *alarm
      - alert: CmqDiskFull
        expr: cmq_node_alarms_firing{rule="disk-filling"} > 0
        annotations: *alarm
      - alert: CmqMemoryFilling
        expr: cmq_node_alarms_firing{rule="memory-filling"} > 0
        annotations: *alarm
      - alert: CmqReplicaNotWhole
        expr: max without (instance, pod, node, zone, severity) (cmq_alarms_by_subject{rule="replica-missing"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations: *alarm
      - alert: CmqRestartBlocked
        expr: cmq_node_alarms_firing{rule="restart-blocked"} > 0
        annotations: *alarm
      - alert: CmqBackupOverdue
        expr: max without (instance, pod, node, zone) (cmq_alarms_by_subject{rule="backup-overdue"}) > 0
        annotations: *alarm
      - alert: CmqErasureOverdue
        expr: cmq_node_alarms_firing{rule="erasure-overdue"} > 0
        annotations: *alarm
      - alert: CmqIssuerFailing
        expr: cmq_node_alarms_firing{rule="issuer-failing"} > 0
        annotations: *alarm
      - alert: CmqSiteLinkDown
        expr: max without (instance, pod, node, zone) (cmq_alarms_by_subject{rule="site-link-down"}) > 0
        annotations: *alarm
      - alert: CmqSiteBehind
        expr: max without (instance, pod, node, zone) (cmq_alarms_by_subject{rule="site-behind"}) > 0
        annotations: *alarm
      # The certificate that expires first decides the name.
      - alert: CmqClientCertificateExpires
        expr: cmq_node_alarms_firing{rule="certificate-expiring"} > 0
          and ignoring (rule, severity, runbook) (
            cmq_client_certificate_days_left unless cmq_client_certificate_days_left > cmq_peer_certificate_days_left)
        annotations: *alarm
      - alert: CmqCertificateExpires
        expr: cmq_node_alarms_firing{rule="certificate-expiring"} > 0
          unless ignoring (rule, severity, runbook) (
            cmq_client_certificate_days_left unless cmq_client_certificate_days_left > cmq_peer_certificate_days_left)
        annotations: *alarm

  # What cmq's alarms cannot report.
  - name: cmq
    rules:
      - alert: CmqClusterDown
        expr: max without (instance, pod, node, zone) (up{job="cmq"}) == 0 or on () absent(cmq_ready)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "no node answers, so cmq reports no alarms"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/majority-lost.md
      # The alarm set-lost cannot fire if set 0 is lost too. Both conditions give the same labels, and so one alert a set.
      - alert: CmqNoLeader
        expr: min without (instance, pod, node, zone) (cmq_set_leader) == 0
          or max without (instance, pod, node, zone, rule, severity, runbook, subject) (cmq_alarms_by_subject{rule="set-lost"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "replica set {{ $labels.set }} has no known leader; see cmq cluster status"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/majority-lost.md
      - alert: CmqNodeNotReady
        expr: up{job="cmq"} == 0 or cmq_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not serve; /readyz?verbose says why"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/node-lost.md
      - alert: CmqDamageFound
        expr: increase(cmq_damage_found_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.instance }} has changed what was written; check it"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/README.md#data-on-a-disk-is-damaged
      - alert: CmqAgentMissing
        expr: max without (instance, pod, node, zone) (cmq_agent_missing) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "agent {{ $labels.agent }} is not connected{{ with $labels.subscription }}, so subscription {{ $labels.topic }}/{{ . }} waits{{ end }}"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/README.md#push-deliveries-fail
