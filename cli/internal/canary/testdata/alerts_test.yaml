# Tests for promtool. Each lists all alerts that fire.
rule_files: [../../../../docs/examples/canary-alerts.yaml]
evaluation_interval: 1m
tests:
  - name: a healthy canary that restarts
    interval: 1m
    input_series:
      - {series: 'assay_canary_last_check_timestamp_seconds{job="assay", instance="a"}', values: 0+60x9 stale _ 720+60x20}
      - {series: 'assay_canary_lost_messages_total{job="assay", instance="a"}', values: 0x9 stale _ 0x20}
      - {series: 'assay_canary_last_loss_timestamp_seconds{job="assay", instance="a"}', values: 0x30}
      - {series: 'assay_canary_unverified_messages_total{job="assay", instance="a"}', values: 0x30}
      - {series: 'assay_canary_state_error{job="assay", instance="a"}', values: 0x30}
      - {series: 'assay_canary_unavailable_seconds_total{job="assay", instance="a"}', values: 0x5 8x3 stale _ 0x20}
    promql_expr_test:
      - expr: &firing count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples: []
      - expr: *firing
        eval_time: 20m
        exp_samples: []
  - name: a loss during the run
    interval: 1m
    input_series:
      - {series: 'assay_canary_last_check_timestamp_seconds{job="assay", instance="a"}', values: 0+60x200}
      - {series: 'assay_canary_lost_messages_total{job="assay", instance="a"}', values: 0x70 5x100}
    promql_expr_test:
      - expr: *firing
        eval_time: 69m
        exp_samples: []
      - expr: *firing
        eval_time: 72m
        exp_samples:
          - {labels: '{alertname="AssayCanaryLostMessages", instance="a"}', value: 1}
      - expr: *firing
        eval_time: 140m
        exp_samples: []
  - name: a loss before the first scrape
    interval: 1m
    input_series:
      - {series: 'assay_canary_last_check_timestamp_seconds{job="assay", instance="a"}', values: 0+60x200}
      - {series: 'assay_canary_lost_messages_total{job="assay", instance="a"}', values: 5x100}
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="AssayCanaryLostMessages", instance="a"}', value: 1}
      - expr: *firing
        eval_time: 70m
        exp_samples: []
  - name: a loss at a restart that leaves the counter unchanged
    interval: 1m
    input_series:
      - {series: 'assay_canary_last_check_timestamp_seconds{job="assay", instance="a"}', values: 0+60x200}
      - {series: 'assay_canary_lost_messages_total{job="assay", instance="a"}', values: 5x200}
      - {series: 'assay_canary_last_loss_timestamp_seconds{job="assay", instance="a"}', values: 1x99 6000x100}
    promql_expr_test:
      - expr: *firing
        eval_time: 90m
        exp_samples: []
      - expr: *firing
        eval_time: 101m
        exp_samples:
          - {labels: '{alertname="AssayCanaryLostMessages", instance="a"}', value: 1}
      - expr: *firing
        eval_time: 170m
        exp_samples: []
  - name: an outage
    interval: 1m
    input_series:
      - {series: 'assay_canary_last_check_timestamp_seconds{job="assay", instance="a"}', values: 0+60x200}
      - {series: 'assay_canary_unavailable_seconds_total{job="assay", instance="a"}', values: 10+60x3 190x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="AssayCanaryClusterUnavailable", instance="a"}', value: 1}
      - expr: *firing
        eval_time: 15m
        exp_samples: []
  - name: no check
    interval: 1m
    input_series:
      - {series: 'assay_canary_last_check_timestamp_seconds{job="assay", instance="a"}', values: 0x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="AssayCanaryCannotCheck", instance="a"}', value: 1}
  - name: unverified messages at the start, and later
    interval: 1m
    input_series:
      - {series: 'assay_canary_last_check_timestamp_seconds{job="assay", instance="a"}', values: 0+60x200}
      - {series: 'assay_canary_unverified_messages_total{job="assay", instance="a"}', values: 3x99 4x20}
      - {series: 'process_start_time_seconds{job="assay", instance="a"}', values: 0x120}
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="AssayCanaryUnverifiedMessages", instance="a"}', value: 1}
      - expr: *firing
        eval_time: 70m
        exp_samples: []
      - expr: *firing
        eval_time: 101m
        exp_samples:
          - {labels: '{alertname="AssayCanaryUnverifiedMessages", instance="a"}', value: 1}
  - name: a state error
    interval: 1m
    input_series:
      - {series: 'assay_canary_last_check_timestamp_seconds{job="assay", instance="a"}', values: 0+60x200}
      - {series: 'assay_canary_state_error{job="assay", instance="a"}', values: 0 0 1 1}
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples: []
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="AssayCanaryStateError", instance="a"}', value: 1}
  - name: one of two canaries dies
    interval: 1m
    input_series:
      - {series: 'assay_canary_last_check_timestamp_seconds{job="assay", instance="a"}', values: 0+60x200}
      - {series: 'assay_canary_last_check_timestamp_seconds{job="assay", instance="b"}', values: 0+60x9 stale}
    promql_expr_test:
      - expr: *firing
        eval_time: 12m
        exp_samples: []
      - expr: *firing
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="AssayCanaryDown", instance="b"}', value: 1}
      - expr: *firing
        eval_time: 190m
        exp_samples:
          - {labels: '{alertname="AssayCanaryDown", instance="b"}', value: 1}
  - name: the only canary dies
    interval: 1m
    input_series:
      - {series: 'assay_canary_last_check_timestamp_seconds{job="assay", instance="a"}', values: 0+60x9 stale}
    promql_expr_test:
      - expr: *firing
        eval_time: 12m
        exp_samples: []
      - expr: *firing
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="AssayCanaryDown", instance="a"}', value: 1}
          - {labels: '{alertname="AssayCanaryAbsent"}', value: 1}
  - name: an anomaly by itself, and as a consequence of a loss
    interval: 1m
    input_series:
      - {series: 'assay_canary_last_check_timestamp_seconds{job="assay", instance="a"}', values: 0+60x200}
      - {series: 'assay_canary_anomalies_total{job="assay", instance="a", class="duplicate"}', values: 0x70 1x100}
      - {series: 'assay_canary_anomalies_total{job="assay", instance="b", class="nonlinearizable"}', values: 0x70 5x100}
      - {series: 'assay_canary_lost_messages_total{job="assay", instance="b"}', values: 0x70 5x100}
    promql_expr_test:
      - expr: *firing
        eval_time: 72m
        exp_samples:
          - {labels: '{alertname="AssayCanaryAnomaly", instance="a"}', value: 1}
          - {labels: '{alertname="AssayCanaryLostMessages", instance="b"}', value: 1}
      - expr: *firing
        eval_time: 140m
        exp_samples: []
