# The alert about shovels and federation links. It must fire for the cluster "orders", and for no other.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:

- name: a link is down, and then blocked on another member; one of calm is paused, and one is down for two minutes
  interval: 1m
  input_series:
  - {series: 'holdfast_links{namespace="shop", messagequeuecluster="orders", pod="orders-0-0", kind="shovel", state="down"}', values: 0x4 1x2 0x20}
  - {series: 'holdfast_links{namespace="shop", messagequeuecluster="orders", pod="orders-1-0", kind="shovel", state="blocked"}', values: 0x7 1x20}
  - {series: 'holdfast_links{namespace="shop", messagequeuecluster="calm", pod="calm-0-0", kind="shovel", state="paused"}', values: 1x30}
  - {series: 'holdfast_links{namespace="shop", messagequeuecluster="calm", pod="calm-0-0", kind="queue", state="down"}', values: 0x8 1x2 0x20}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="HoldfastLinkDown", alertstate="firing"}', eval_time: 9m, exp_samples: []}
  - expr: ALERTS{alertname="HoldfastLinkDown", alertstate="firing"}
    eval_time: 11m
    exp_samples:
    - labels: ALERTS{alertname="HoldfastLinkDown", alertstate="firing", severity="warning", namespace="shop", messagequeuecluster="orders"}
      value: 1
