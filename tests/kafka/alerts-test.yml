# `promtool test rules` runs these. Each test lists all alerts that fire: none at first, and then those of one rule.
# Samples are a minute apart, and `1x10` is a 1 and ten more.
rule_files: [../../packaging/alerts.yml]
tests:
  - name: a cluster whose nodes are all down, or have never answered, but no other program
    interval: 1m
    input_series:
      - {series: 'up{job="shop", instance="1"}', values: 1 0x9}
      - {series: 'klamm_damaged_logs{job="shop", instance="1"}', values: 0 stale}
      - {series: 'up{job="klamm-new", instance="1"}', values: 0x10}
      - {series: 'up{job="klamm-restarted", instance="1"}', values: 1 0 0 1x7}
      - {series: 'up{job="postgres", instance="1"}', values: 0x10}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 3m, exp_samples: []}
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="KlammNodeDown", severity="critical", job="shop", instance="1"}', value: 1}
          - {labels: '{alertname="KlammNodeDown", severity="critical", job="klamm-new", instance="1"}', value: 1}

  - name: no controller or two, but not an election, nor a cluster of Kafka
    interval: 1m
    input_series:
      - {series: 'klamm_damaged_logs{job="none", instance="1"}', values: 0x10}
      - {series: 'klamm_damaged_logs{job="two", instance="1"}', values: 0x10}
      - {series: 'klamm_damaged_logs{job="elects", instance="1"}', values: 0x10}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="none", instance="1"}', values: 0x10}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="two", instance="1"}', values: 1x10}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="two", instance="2"}', values: 1x10}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="elects", instance="1"}', values: 1 0x9}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="elects", instance="2"}', values: 0 0 1x8}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="kafka", instance="1"}', values: 0x10}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 0m, exp_samples: []}
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="KlammActiveControllers", severity="critical", job="none"}', value: 1}
          - {labels: '{alertname="KlammActiveControllers", severity="critical", job="two"}', value: 1}

  - name: partitions that stay offline, but not those of Kafka
    interval: 1m
    input_series:
      - {series: 'klamm_damaged_logs{job="bad", instance="1"}', values: 0x10}
      - {series: 'klamm_damaged_logs{job="good", instance="1"}', values: 0x10}
      - {series: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="bad", instance="1"}', values: 1x10}
      - {series: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="good", instance="1"}', values: 1 1 0x8}
      - {series: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="kafka", instance="1"}', values: 1x10}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 1m, exp_samples: []}
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="KlammOfflinePartitions", severity="critical", job="bad"}', value: 1}

  - name: damage that isn't repaired
    interval: 1m
    input_series:
      - {series: 'klamm_damaged_logs{job="bad", instance="1"}', values: 1x20}
      - {series: 'klamm_damaged_logs{job="good", instance="1"}', values: 1x10 0x10}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 14m, exp_samples: []}
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="KlammDamagedLogs", severity="critical", job="bad", instance="1"}', value: 1}

  - name: replicas that keep differing
    interval: 1m
    input_series:
      - {series: 'klamm_diverged_partitions{job="bad", instance="1"}', values: 1x20}
      - {series: 'klamm_diverged_partitions{job="good", instance="1"}', values: 0x20}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 14m, exp_samples: []}
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="KlammDivergedPartitions", severity="critical", job="bad"}', value: 1}

  - name: a broker that stays slow, also through an election
    interval: 1m
    input_series:
      - {series: 'klamm_slow_broker{job="bad", instance="1", broker="3", cause="disk"}', values: 1 stale}
      - {series: 'klamm_slow_broker{job="bad", instance="2", broker="3", cause="disk"}', values: _ 1x9}
      - {series: 'klamm_slow_broker{job="good", instance="1", broker="3", cause="disk"}', values: 1 stale}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 1m, exp_samples: []}
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="KlammSlowBroker", severity="warning", job="bad", broker="3", cause="disk"}', value: 1}

  - name: lasting problems with the bucket
    interval: 1m
    input_series:
      - {series: 'klamm_remote_problems{job="bad", instance="1"}', values: 1x20}
      - {series: 'klamm_remote_problems{job="good", instance="1"}', values: 0x20}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 14m, exp_samples: []}
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="KlammBucketProblems", severity="warning", job="bad"}', value: 1}

  - name: an old backlog, even beside a partition that is new
    interval: 1m
    input_series:
      - {series: 'klamm_remote_backlog_age_seconds{job="bad", instance="1", topic="orders"}', values: 7201x20}
      - {series: 'klamm_remote_backlog_age_seconds{job="bad", instance="2", topic="orders"}', values: +Inf+0x20}
      - {series: 'klamm_remote_backlog_age_seconds{job="good", instance="1", topic="orders"}', values: 7200x20}
      - {series: 'klamm_remote_backlog_age_seconds{job="new", instance="1", topic="orders"}', values: +Inf+0x20}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 14m, exp_samples: []}
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="KlammUploadsBehind", severity="warning", job="bad", topic="orders"}', value: 1}

  - name: a first upload that doesn't come
    interval: 1m
    input_series:
      - {series: 'klamm_remote_backlog_age_seconds{job="bad", instance="1", topic="orders"}', values: +Inf+0x120}
      - {series: 'klamm_remote_backlog_age_seconds{job="good", instance="1", topic="orders"}', values: +Inf+0x60 0x60}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 119m, exp_samples: []}
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 120m
        exp_samples:
          - {labels: '{alertname="KlammFirstUploadMissing", severity="warning", job="bad", topic="orders"}', value: 1}

  - name: a late restore point
    interval: 1m
    input_series:
      - {series: 'klamm_backup_point_delay_seconds{job="bad", instance="1"}', values: 3601x10}
      - {series: 'klamm_backup_point_delay_seconds{job="good", instance="1"}', values: 3600x10}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="KlammRestorePointLate", severity="warning", job="bad"}', value: 1}

  - name: a new failure of a service, but not an old one, nor a restart of the node
    interval: 1m
    input_series:
      - {series: 'klamm_service_restarts_total{job="bad", instance="1", service="balancer"}', values: 0 0 1x8}
      - {series: 'klamm_service_restarts_total{job="old", instance="1", service="balancer"}', values: 3x10}
      - {series: 'klamm_service_restarts_total{job="restarted", instance="1", service="balancer"}', values: 3 3 0x8}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 2m, exp_samples: []}
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="KlammServiceRestarted", severity="warning", job="bad", instance="1", service="balancer"}', value: 1}

  - name: newly lost offsets, but not a move of the coordinator, nor a reset
    interval: 1m
    input_series:
      - {series: 'klamm_share_lost_offsets{job="bad", instance="1", group="mailers", topic="mails"}', values: 5 stale}
      - {series: 'klamm_share_lost_offsets{job="bad", instance="2", group="mailers", topic="mails"}', values: _ 5 6x8}
      - {series: 'klamm_share_lost_offsets{job="moved", instance="1", group="mailers", topic="mails"}', values: 5 stale}
      - {series: 'klamm_share_lost_offsets{job="moved", instance="2", group="mailers", topic="mails"}', values: _ 5x9}
      - {series: 'klamm_share_lost_offsets{job="reset", instance="1", group="mailers", topic="mails"}', values: 5 5 0x8}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 2m, exp_samples: []}
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="KlammShareOffsetsLost", severity="critical", job="bad", group="mailers", topic="mails"}', value: 1}

  - name: a certificate with six days left, but not eight
    interval: 1m
    input_series:
      - {series: 'klamm_certificate_expiry_timestamp_seconds{job="bad", instance="1"}', values: 518400x10}
      - {series: 'klamm_certificate_expiry_timestamp_seconds{job="good", instance="1"}', values: 691200x10}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="KlammCertificateExpires", severity="warning", job="bad", instance="1"}', value: 1}
