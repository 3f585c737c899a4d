# The alert for findings. It must fire for the cluster "orders", and for no other.
rule_files: [rules.yaml]
evaluation_interval: 30s
tests:

- name: a finding moves to another member with its queue's leader, and then ends; calm has a notice
  interval: 30s
  input_series:
  - series: 'holdfast_finding{namespace="shop", messagequeuecluster="orders", pod="orders-0-0", kind="redelivery-loop", severity="warning", type="queue", vhost="/", name="bills", next_step="rabbitmqctl pause_queue -p / bills"}'
    values: 1 1 stale
  - series: 'holdfast_finding{namespace="shop", messagequeuecluster="orders", pod="orders-1-0", kind="redelivery-loop", severity="warning", type="queue", vhost="/", name="bills", next_step="rabbitmqctl pause_queue -p / bills"}'
    values: _ _ _ 1 1 stale
  - series: 'holdfast_finding{namespace="shop", messagequeuecluster="calm", pod="calm-0-0", kind="stuck-consumer", severity="notice", type="queue", vhost="/", name="jobs", next_step="x"}'
    values: 1x9
  promql_expr_test:
  - expr: ALERTS{alertname="HoldfastFinding", alertstate="firing"}
    eval_time: 1m
    exp_samples:
    - labels: ALERTS{alertname="HoldfastFinding", alertstate="firing", severity="warning", namespace="shop", messagequeuecluster="orders", kind="redelivery-loop", type="queue", vhost="/", name="bills", next_step="rabbitmqctl pause_queue -p / bills"}
      value: 1
  - {expr: 'ALERTS{alertname="HoldfastFinding", alertstate="firing"}', eval_time: 3m, exp_samples: []}
