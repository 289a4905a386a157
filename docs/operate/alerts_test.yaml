# What the alerts do, for: promtool test rules docs/operate/alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: messages wait in a queue, and dead ones in another, which says nothing of its consumers
    interval: 1m
    input_series:
      - {series: 'cmq_queue_oldest_seconds{instance="a", queue="orders"}', values: '3540+60x20'}
      - {series: 'cmq_queue_oldest_seconds{instance="a", queue="failed-orders"}', values: '0x20'}
    alert_rule_test:
      - {eval_time: 6m, alertname: CmqMessagesWait}
      - eval_time: 7m
        alertname: CmqMessagesWait
        exp_alerts:
          - exp_labels: {severity: warning, queue: orders}
            exp_annotations:
              summary: "in the queue orders a message waits since 1h 6m 0s; see cmq queue list --sort oldest"
              runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/backlog.md

  - name: dead letters come, and their queue is taken over by another node
    interval: 1m
    input_series:
      - {series: 'cmq_dead_letters{instance="a"}', values: '5x120 0x200'}
      - {series: 'cmq_dead_letters{instance="b"}', values: '0x118 5x80 7x100'}
    alert_rule_test:
      - {eval_time: 70m, alertname: CmqDeadLetters}
      - {eval_time: 130m, alertname: CmqDeadLetters}
      - eval_time: 210m
        alertname: CmqDeadLetters
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "there are 7 dead letters, more than an hour ago; see cmq queue list --sort dead-lettered"
              runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/dead-letters.md

  - name: a node is away, and a set has no leader
    interval: 1m
    input_series:
      - {series: 'up{job="cmq", instance="a"}', values: '0x10'}
      - {series: 'cmq_set_leader{instance="b", set="1"}', values: '2x3 0x10'}
    alert_rule_test:
      - eval_time: 6m
        alertname: CmqNodeNotReady
        exp_alerts:
          - exp_labels: {severity: warning, job: cmq, instance: a}
            exp_annotations:
              summary: "a does not serve; /readyz?verbose says why"
              runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/node-lost.md
      - {eval_time: 4m, alertname: CmqNoLeader}
      - eval_time: 6m
        alertname: CmqNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, instance: b, set: "1"}
            exp_annotations:
              summary: "b knows no leader of set 1: its queues do not answer"
              runbook_url: https://github.com/opencmq/cmq/blob/main/docs/runbooks/majority-lost.md
