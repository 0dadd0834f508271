# Alerting rules for Prometheus: add this file to `rule_files`, and give each cluster its own `job`.
# docs/operating/monitoring.md links to what to do about each alert.
#
# Every node reports klamm_damaged_logs, so it tells Klamm's jobs from those of Kafka and other programs.
groups:
  - name: klamm
    rules:
      # A job that has been silent for a day, or has never answered, is recognized only by its name.
      - alert: KlammNodeDown
        expr: up == 0 and on (job) (up{job=~"(?i).*klamm.*"} or last_over_time(klamm_damaged_logs[1d]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Start {{ $labels.instance }} of {{ $labels.job }}, or find out why Prometheus can't scrape it.

      - alert: KlammActiveControllers
        expr: sum by (job) (kafka_controller_kafkacontroller_activecontrollercount) != 1 and on (job) klamm_damaged_logs
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Bring a majority of the voters of {{ $labels.job }} back in touch, since it has {{ $value }} active controllers.

      - alert: KlammOfflinePartitions
        expr: sum by (job) (kafka_controller_kafkacontroller_offlinepartitionscount) > 0 and on (job) klamm_damaged_logs
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Run `klamm cluster status` for {{ $labels.job }}, and bring back the replicas of its offline partitions.

      - alert: KlammDamagedLogs
        expr: klamm_damaged_logs > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: Check the disk of {{ $labels.instance }} in {{ $labels.job }}, and run `klamm cluster verify` to see what needs repair.

      - alert: KlammDivergedPartitions
        expr: sum by (job) (klamm_diverged_partitions) > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: Run `klamm cluster verify` for {{ $labels.job }}, and repair the replicas that differ.

      # Only the active controller reports it, so `max` keeps the alert through an election.
      - alert: KlammSlowBroker
        expr: max by (job, broker, cause) (klamm_slow_broker) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Find out what slows broker {{ $labels.broker }} of {{ $labels.job }} (cause {{ $labels.cause }}), and stop no other node meanwhile.

      - alert: KlammBucketProblems
        expr: sum by (job) (klamm_remote_problems) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Run `klamm backup status` for {{ $labels.job }}, and solve the problems that it lists.

      # Adjust the two hours in this rule and the next to twice your remote.upload_interval_ms.
      - alert: KlammUploadsBehind
        expr: max by (job, topic) (klamm_remote_backlog_age_seconds < +Inf) > 2 * 3600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Look for an open transaction or an upload limit that holds back {{ $labels.topic }} in {{ $labels.job }}.

      - alert: KlammFirstUploadMissing
        expr: max by (job, topic) (klamm_remote_backlog_age_seconds) == +Inf
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: Run `klamm backup status` for {{ $labels.job }} to see why {{ $labels.topic }} still waits for a first upload.

      # Adjust the hour to what you can afford to lose.
      - alert: KlammRestorePointLate
        expr: max by (job) (klamm_backup_point_delay_seconds) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Run `klamm backup status` for {{ $labels.job }}, and remove what delays the next restore point.

      - alert: KlammServiceRestarted
        expr: increase(klamm_service_restarts_total[1h]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Report the failure that `klamm actors --kind service` shows for {{ $labels.instance }} of {{ $labels.job }} as a bug.

      # It is a gauge that moves with the group's coordinator, and that a reset of the group sets back.
      - alert: KlammShareOffsetsLost
        expr: |
          max by (job, group, topic) (klamm_share_lost_offsets)
            > min by (job, group, topic) (min_over_time(klamm_share_lost_offsets[1h]))
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Give {{ $labels.group }} in {{ $labels.job }} more workers or a longer hold, since unfinished records of {{ $labels.topic }} were deleted.

      - alert: KlammCertificateExpires
        expr: klamm_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Renew the certificate of {{ $labels.instance }} in {{ $labels.job }}, which has less than a week left.
