# Tests of the canary's alerts. `tests/monitoring/test_alerts.py` runs them.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
- name: one member fails and one is slow; calm has a single failure, and is then blocked by an alarm
  interval: 1m
  input_series:
  - {series: 'holdfast_canary_success{namespace="shop", messagequeuecluster="orders", pod="orders-0-0"}', values: 1x9 0x10 1x20}
  - {series: 'holdfast_canary_success{namespace="shop", messagequeuecluster="calm", pod="calm-0-0"}', values: 1x12 0 stale}
  - {series: 'holdfast_canary_latency_seconds_sum{namespace="shop", messagequeuecluster="orders", pod="orders-1-0"}', values: 0+20x20 400+0.1x20}
  - {series: 'holdfast_canary_latency_seconds_count{namespace="shop", messagequeuecluster="orders", pod="orders-1-0"}', values: 0+10x41}
  promql_expr_test:
  - expr: ALERTS{alertname="HoldfastCanaryFails", alertstate="firing"}
    eval_time: 16m
    exp_samples:
    - labels: ALERTS{alertname="HoldfastCanaryFails", alertstate="firing", severity="critical", namespace="shop", messagequeuecluster="orders", pod="orders-0-0"}
      value: 1
  - expr: ALERTS{alertname="HoldfastCanarySlow", alertstate="firing"}
    eval_time: 16m
    exp_samples:
    - labels: ALERTS{alertname="HoldfastCanarySlow", alertstate="firing", severity="warning", namespace="shop", messagequeuecluster="orders", pod="orders-1-0"}
      value: 1
  - {expr: 'ALERTS{alertname="HoldfastCanaryFails", alertstate="firing"}', eval_time: 35m, exp_samples: []}
  - {expr: 'ALERTS{alertname="HoldfastCanarySlow", alertstate="firing"}', eval_time: 35m, exp_samples: []}
