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
      - alert: TroupeVolumeRepositoryDamaged
        expr: max by (volumesnapshotclass) (troupe_volume_repository_damaged) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The repository of class {{ $labels.volumesnapshotclass }} needs repair, and its snapshots do not rotate.
          description: >-
            Run `troupe describe volumesnapshotclass {{ $labels.volumesnapshotclass }}` for the cause. For lost data,
            run `restic rebuild-index`, take new snapshots, and delete those that `restic check` still rejects.
      - alert: TroupeVolumeRepositoryUnchecked
        expr: max by (volumesnapshotclass) (troupe_volume_repository_check_failed) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: No node can check the repository of class {{ $labels.volumesnapshotclass }}.
          description: Run `troupe describe volumesnapshotclass {{ $labels.volumesnapshotclass }}` for the cause.
      - alert: TroupeVolumeSnapshotRoomLow
        expr: max by (namespace, persistentvolumeclaim) (troupe_volume_snapshot_copy_ratio) > 0.7
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The snapshots of claim {{ $labels.namespace }}/{{ $labels.persistentvolumeclaim }} will soon lack room for their copy.
          description: Free some space on the node, or set `copyDirectory` in the VolumeSnapshotClass.
