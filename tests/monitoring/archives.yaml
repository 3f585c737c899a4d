# The alerts about archives and standbys. In each test, the alert must fire for the cluster "orders", and for no other.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:

- name: the store is away; one member of calm is cut off from the news
  interval: 1m
  input_series:
  - {series: 'holdfast_archive_point_age_seconds{namespace="shop", messagequeuecluster="orders", pod="orders-0-0"}', values: 5x9 65+60x20}
  - {series: 'holdfast_archive_point_age_seconds{namespace="shop", messagequeuecluster="calm", pod="calm-0-0"}', values: 5x30}
  - {series: 'holdfast_archive_point_age_seconds{namespace="shop", messagequeuecluster="calm", pod="calm-1-0"}', values: 5x9 65+60x20}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="HoldfastArchiveLags", alertstate="firing"}', eval_time: 9m, exp_samples: []}
  - expr: ALERTS{alertname="HoldfastArchiveLags", alertstate="firing"}
    eval_time: 12m
    exp_samples:
    - labels: ALERTS{alertname="HoldfastArchiveLags", alertstate="firing", severity="warning", namespace="shop", messagequeuecluster="orders"}
      value: 1

- name: the backlog grows; that of calm stays below a half, and new does not know its limit yet
  interval: 1m
  input_series:
  - {series: 'holdfast_archive_backlog_bytes{namespace="shop", messagequeuecluster="orders", pod="orders-0-0"}', values: 0+50x20}
  - {series: 'holdfast_archive_max_backlog_bytes{namespace="shop", messagequeuecluster="orders", pod="orders-0-0"}', values: 1000x20}
  - {series: 'holdfast_archive_backlog_bytes{namespace="shop", messagequeuecluster="calm", pod="calm-0-0"}', values: 400x20}
  - {series: 'holdfast_archive_max_backlog_bytes{namespace="shop", messagequeuecluster="calm", pod="calm-0-0"}', values: 1000x20}
  - {series: 'holdfast_archive_backlog_bytes{namespace="shop", messagequeuecluster="new", pod="new-0-0"}', values: 400x20}
  - {series: 'holdfast_archive_max_backlog_bytes{namespace="shop", messagequeuecluster="new", pod="new-0-0"}', values: 0x20}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="HoldfastArchiveBacklogHalfFull", alertstate="firing"}', eval_time: 10m, exp_samples: []}
  - expr: ALERTS{alertname="HoldfastArchiveBacklogHalfFull", alertstate="firing"}
    eval_time: 15m
    exp_samples:
    - labels: ALERTS{alertname="HoldfastArchiveBacklogHalfFull", alertstate="firing", severity="warning", namespace="shop", messagequeuecluster="orders", pod="orders-0-0"}
      value: 1

- name: a gap, which is told for an hour; calm had one long ago, and its member restarts
  interval: 1m
  input_series:
  - {series: 'holdfast_archive_gaps_total{namespace="shop", messagequeuecluster="orders", pod="orders-0-0"}', values: 0x9 1x90}
  - {series: 'holdfast_archive_gaps_total{namespace="shop", messagequeuecluster="calm", pod="calm-0-0"}', values: 3x9 0x90}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="HoldfastArchiveGap", alertstate="firing"}', eval_time: 75m, exp_samples: []}
  - expr: ALERTS{alertname="HoldfastArchiveGap", alertstate="firing"}
    eval_time: 12m
    exp_samples:
    - labels: ALERTS{alertname="HoldfastArchiveGap", alertstate="firing", severity="warning", namespace="shop", messagequeuecluster="orders"}
      value: 1

- name: the standby falls behind; calm keeps up
  interval: 1m
  input_series:
  - {series: 'holdfast_standby_lag_seconds{namespace="shop", messagequeuecluster="orders", pod="orders-0-0"}', values: 8x9 68+60x20}
  - {series: 'holdfast_standby_lag_seconds{namespace="shop", messagequeuecluster="calm", pod="calm-0-0"}', values: 8x30}
  - {series: 'holdfast_cluster_condition{namespace="shop", messagequeuecluster="calm", condition="Following", reason="Following"}', values: 1x30}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="HoldfastStandbyLags", alertstate="firing"}', eval_time: 9m, exp_samples: []}
  - expr: ALERTS{alertname="HoldfastStandbyLags", alertstate="firing"}
    eval_time: 14m
    exp_samples:
    - labels: ALERTS{alertname="HoldfastStandbyLags", alertstate="firing", severity="warning", namespace="shop", messagequeuecluster="orders"}
      value: 1

- name: the member that follows is away; calm reads its first point
  interval: 1m
  input_series:
  - {series: 'holdfast_cluster_condition{namespace="shop", messagequeuecluster="orders", condition="Following", reason="WaitingForMembers"}', values: _x9 0x20}
  - {series: 'holdfast_cluster_condition{namespace="shop", messagequeuecluster="calm", condition="Following", reason="ReadingArchive"}', values: 0x30}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="HoldfastStandbyLags", alertstate="firing"}', eval_time: 9m, exp_samples: []}
  - expr: ALERTS{alertname="HoldfastStandbyLags", alertstate="firing"}
    eval_time: 14m
    exp_samples:
    - labels: ALERTS{alertname="HoldfastStandbyLags", alertstate="firing", severity="warning", namespace="shop", messagequeuecluster="orders"}
      value: 1

- name: members are away; calm is a standby, and former is superseded
  interval: 1m
  input_series:
  - {series: 'up{namespace="shop", messagequeuecluster="orders", pod="orders-0-0"}', values: 1x9 0x20}
  - {series: 'holdfast_cluster_condition{namespace="shop", messagequeuecluster="orders", condition="Available", reason="HandedOver"}', values: 0x30}
  - {series: 'up{namespace="shop", messagequeuecluster="calm", pod="calm-0-0"}', values: 1x9 0x20}
  - {series: 'holdfast_cluster_condition{namespace="shop", messagequeuecluster="calm", condition="Available", reason="Standby"}', values: 0x30}
  - {series: 'up{namespace="shop", messagequeuecluster="former", pod="former-0-0"}', values: 1x9 0x20}
  - {series: 'holdfast_cluster_condition{namespace="shop", messagequeuecluster="former", condition="Available", reason="Superseded"}', values: 0x30}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="HoldfastNoQuorum", alertstate="firing"}', eval_time: 9m, exp_samples: []}
  - expr: ALERTS{alertname="HoldfastNoQuorum", alertstate="firing"}
    eval_time: 15m
    exp_samples:
    - labels: ALERTS{alertname="HoldfastNoQuorum", alertstate="firing", severity="critical", namespace="shop", messagequeuecluster="orders"}
      value: 1
