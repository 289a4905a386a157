# Alerts for a cluster of cmq, for rule_files of Prometheus. monitoring.md says what to do about each.
groups:
  - name: cmq
    rules:
      - alert: CmqNodeNotReady
        expr: up{job="cmq"} == 0 or cmq_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not serve; /readyz?verbose says why"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/node-lost.md
      - alert: CmqNoLeader
        expr: cmq_set_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader of set {{ $labels.set }}: its queues do not answer"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/majority-lost.md
      - alert: CmqDiskFull
        expr: cmq_disk_full > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "the disk of {{ $labels.instance }} is full; with another node away sends are refused"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/disk-full.md
      - alert: CmqReplicaNotWhole
        expr: cmq_set_state > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "the copy of set {{ $labels.set }} on {{ $labels.instance }} is in repair or being filled; stop no other node"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/node-lost.md
      - alert: CmqDamageFound
        expr: increase(cmq_damage_found_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.instance }} has changed what was written; check it"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/README.md#data-on-a-disk-is-damaged
      - alert: CmqMessagesLost
        expr: increase(cmq_messages_quarantined_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "messages of set {{ $labels.set }} were damaged on every disk and deleted; the log of {{ $labels.instance }} names them"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/README.md#data-on-a-disk-is-damaged
      - alert: CmqUndecided
        expr: cmq_messages_undecided > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "prepared messages of set {{ $labels.set }} wait for a decision; list them with cmq queue undecided"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/README.md#transactions-are-undecided
      - alert: CmqGivenUp
        expr: increase(cmq_push_given_up_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gave up messages for an endpoint; its log names the subscription"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/README.md#push-deliveries-fail

  - name: cmq-queues
    rules:
      - alert: CmqMessagesWait
        expr: max by (account, queue) (cmq_queue_oldest_seconds) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "in the queue {{ $labels.queue }}{{ with $labels.account }} of account {{ . }}{{ end }} a message waits since {{ $value | humanizeDuration }}; see cmq queue list --sort oldest"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/backlog.md
      - alert: CmqDeadLetters
        expr: sum(cmq_dead_letters) > sum(cmq_dead_letters offset 1h)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "there are {{ $value }} dead letters, more than an hour ago; see cmq queue list --sort dead-lettered"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/dead-letters.md

  - name: cmq-if-used
    rules:
      - alert: CmqAgentMissing
        expr: cmq_agent_subscriptions_waiting > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} subscriptions wait for an agent that is not connected"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/README.md#push-deliveries-fail
      - alert: CmqSiteLinkDown
        expr: max(cmq_site_link_up) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the other site does not answer; see cmq site status"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/site-lost.md
      - alert: CmqSiteBehind
        expr: max(cmq_site_behind_seconds) > 10
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the other site is {{ $value }} s behind; see cmq site status --queues"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/README.md#replication-between-sites-is-slow-or-degraded
      - alert: CmqIssuerFailing
        expr: cmq_issuer_failing_seconds > 60
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use the issuer {{ $labels.issuer }}; see cmq doctor"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/README.md#an-issuer-is-unavailable
      - alert: CmqCertificateExpires
        expr: cmq_peer_certificate_days_left < 14
        labels: {severity: warning}
        annotations:
          summary: "the certificate of {{ $labels.instance }} for other nodes expires in {{ $value }} days"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/README.md#a-certificate-expires
      - alert: CmqClientCertificateExpires
        expr: cmq_client_certificate_days_left < 14
        labels: {severity: warning}
        annotations:
          summary: "the certificate of {{ $labels.instance }} for clients expires in {{ $value }} days"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/README.md#a-certificate-expires
      - alert: CmqBackupOverdue
        expr: cmq_backup_age_seconds > 36 * 3600
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} knows of no complete backup in the last 36 hours"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/README.md#backups-have-stopped
      - alert: CmqRestartBlocked
        expr: cmq_restart_problems > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} could not start again with its present files; see cmq doctor"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/README.md#a-restart-would-fail
      - alert: CmqErasureOverdue
        expr: cmq_erasure_overdue_seconds > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports deleted messages that may have outlasted storage.erase_deadline; see cmq doctor"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/README.md#deleted-messages-are-not-erased
      - alert: CmqPlainLinks
        expr: cmq_peer_plain_links > 0
        for: 1d
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} speaks with other nodes unencrypted"
          runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/README.md#traffic-between-nodes-is-not-encrypted
