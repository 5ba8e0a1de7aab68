# Prometheus rules for the nodes, pods, processes and backups of a cluster.
# Scrape every host and node, and list this file under `rule_files`. docs/reference/metrics.md explains the metrics.
groups:
  - name: troupe-cluster
    rules:
      - alert: TroupeNodeNotReady
        expr: max by (node) (troupe_node_ready) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.node }} is not Ready.
          description: &node Run `troupe describe node {{ $labels.node }}` for the cause, and `troupe doctor` on its machine.
      - alert: TroupeNodeDNSFailing
        expr: max by (node) (troupe_node_problem{condition="DNSUnavailable"}) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The pods of node {{ $labels.node }} cannot resolve names.
          description: *node
      - alert: TroupeNodeShareHung
        expr: max by (node) (troupe_node_problem{condition="SharesUnavailable"}) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: A file system on node {{ $labels.node }} does not respond, and its pods wait for it.
          description: *node
      - alert: TroupeNodeProblem
        expr: max by (node, condition) (troupe_node_problem{condition!~"DNSUnavailable|SharesUnavailable"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.node }} has the condition {{ $labels.condition }}.
          description: *node
      # The series is absent while the container runs between two crashes.
      - alert: TroupePodCrashLooping
        expr: max by (namespace, pod, container) (max_over_time(troupe_container_crash_looping[5m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Container {{ $labels.container }} of pod {{ $labels.namespace }}/{{ $labels.pod }} keeps exiting.
          description: Run `troupe logs {{ $labels.pod }} -n {{ $labels.namespace }} -c {{ $labels.container }} -p`.
      - alert: TroupeProcessRestarting
        expr: changes(troupe_process_start_time_seconds[15m]) > 4
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has restarted {{ $value }} times within 15 minutes.'
          description: On its machine, up.log says whether it exited or hung, and its own log says why.
      - alert: TroupeBackupOverdue
        expr: troupe_backup_overdue_seconds > 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The {{ $labels.location }} of {{ $labels.instance }} has lacked a scheduled backup for {{ $value | humanizeDuration }}.
          description: Run `troupe doctor` on its machine, and read up.log.
