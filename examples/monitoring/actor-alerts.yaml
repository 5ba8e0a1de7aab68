# Prometheus rules for actors: for the replicas of `serve`, and for a cluster's hosts and services.
# Scrape every replica, and list this file under `rule_files`. docs/reference/metrics.md explains the metrics.
groups:
  - name: troupe-actors
    rules:
      - alert: TroupeActorsFailed
        expr: sum by (resource) (troupe_failures{sort="failed"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: An error has stopped {{ $value }} actors of {{ $labels.resource }}.
          description: &repair Run `troupe actor failures -A`, deploy a fix, and run the command that it prints.
      - alert: TroupeWorkKeepsFailing
        expr: sum by (resource) (troupe_failures{sort="failing"}) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The work of {{ $value }} actors of {{ $labels.resource }} has been failing or hanging for five minutes.
          description: *repair
      - alert: TroupeActorsStuck
        expr: sum by (resource) (troupe_failures{sort="stuck"}) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value }} actors of {{ $labels.resource }} cannot get past a step.'
          description: *repair
      - alert: TroupeDeadLetters
        expr: sum by (resource) (troupe_failures{sort="deadLetter"} or troupe_failures{sort="refused"}) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} messages of {{ $labels.resource }} were not applied.'
          description: *repair
      - alert: TroupeDeadLettersExpiring
        expr: min by (resource) (troupe_dead_letters_expiry_timestamp_seconds) < time() + 14 * 86400
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Dead letters of {{ $labels.resource }} exceed their limit, and old ones are deleted within 14 days.
          description: *repair
      - alert: TroupeTimersOverdue
        expr: sum by (resource) (troupe_failures{sort="overdue"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} actors of {{ $labels.resource }} have a timer that is more than a minute late.'
          description: Check the load and the log of the replicas, and whether the store is full.
      - alert: TroupeWritesFailing
        expr: max(troupe_store_writes_failing) > 0
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: Writes to the store keep failing.
          description: The log of the replicas has the cause. Check the disks and the quotas of the NATS servers.
      # A server forgets its loss when it restarts.
      - alert: TroupeRecordsLost
        expr: max(max_over_time(troupe_store_lost_bytes[1h])) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The store has lost {{ $value }} bytes, so actors may be missing or outdated.
          description: Check the disks of the NATS servers, and restore a backup if data is missing.
      - alert: TroupeProjectionRefusesActors
        expr: max by (kind, projection) (troupe_projection_refused_actors) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The projection {{ $labels.projection }} refuses {{ $value }} actors of {{ $labels.kind }}.
          description: Run `troupe actor failures -A`. Deploy a fix, or set the actors aside with `troupe actor cancel`.
      - alert: TroupeProjectionLags
        expr: max by (kind, projection) (troupe_projection_lag_seconds) > 300
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A change of {{ $labels.kind }} has waited {{ $value }} seconds for the projection {{ $labels.projection }}.
          description: Check its database, and the log of the replicas.
      - alert: TroupeIndexRepaired
        expr: sum(increase(troupe_index_repairs_total{fault!="orphaned"}[1h])) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The audit has repaired entries of the index, so timers may have been late.
          description: Check the disks and the logs of the NATS servers.
      - alert: TroupeKindUnserved
        expr: max by (resource) (troupe_failures{sort="unserved"}) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: No replica serves {{ $labels.resource }}, so its actors do not run.
          description: Start the service that passes the kind to serve() or hostKinds().
      - alert: TroupeUpgradeSlow
        expr: max by (resource) (troupe_upgrade_in_progress) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The actors of {{ $labels.resource }} have been upgrading for 30 minutes.
          description: '`troupe rollout status KIND` shows the progress.'
      - alert: TroupeUpgradeIncomplete
        expr: max by (resource) (troupe_upgrade_skipped_actors) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} actors of {{ $labels.resource }} are not upgraded.'
          description: Resume the paused actors, and repair the failed ones.
      # A process that is down reports nothing, so the rules above cannot fire.
      - alert: TroupeNoReplicas
        expr: absent(troupe_shards)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: No replica or host reports metrics.
          description: Check that they run, and that Prometheus scrapes them.
      - alert: TroupeReplicaNotReady
        expr: troupe_ready == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot serve requests.'
          description: The `reason` of app.health() says why.
