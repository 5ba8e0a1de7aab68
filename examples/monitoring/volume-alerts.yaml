# Prometheus rules for the snapshots of persistent volumes.
# Scrape every host, and list this file under `rule_files`. docs/reference/volume-snapshots.md explains the metrics.
groups:
  - name: troupe-volumes
    rules:
      - alert: TroupeVolumeSnapshotOverdue
        expr: max by (namespace, persistentvolumeclaim) (troupe_volume_snapshot_overdue_seconds) > 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: >-
            The scheduled snapshot of claim {{ $labels.namespace }}/{{ $labels.persistentvolumeclaim }} is overdue.
            {{ with printf "troupe_volume_snapshot_age_seconds{namespace='%s',persistentvolumeclaim='%s'}"
            $labels.namespace $labels.persistentvolumeclaim | query -}}
            Its last good snapshot is {{ . | first | value | humanizeDuration }} old.
            {{- else }}It has no good snapshot.{{ end }}
          description: Run `troupe describe volumesnapshots -n {{ $labels.namespace }}` for the cause.
