# The alerts about quotas. They must fire for the virtual host "shop" and the user "app", and for no other.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:

- name: a virtual host fills its storage quota; two members report the same half of another's
  interval: 1m
  input_series:
  - {series: 'holdfast_quota_used{namespace="mq", messagequeuecluster="orders", pod="a", vhost="shop", quota="max-stored-bytes"}', values: 50x4 85x20}
  - {series: 'holdfast_quota_limit{namespace="mq", messagequeuecluster="orders", pod="a", vhost="shop", quota="max-stored-bytes"}', values: 100x25}
  - {series: 'holdfast_quota_used{namespace="mq", messagequeuecluster="orders", pod="a", vhost="calm", quota="max-stored-bytes"}', values: 50x25}
  - {series: 'holdfast_quota_limit{namespace="mq", messagequeuecluster="orders", pod="a", vhost="calm", quota="max-stored-bytes"}', values: 100x25}
  - {series: 'holdfast_quota_used{namespace="mq", messagequeuecluster="orders", pod="b", vhost="calm", quota="max-stored-bytes"}', values: 50x25}
  - {series: 'holdfast_quota_limit{namespace="mq", messagequeuecluster="orders", pod="b", vhost="calm", quota="max-stored-bytes"}', values: 100x25}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="HoldfastStorageQuotaAlmostFull", alertstate="firing"}', eval_time: 4m, exp_samples: []}
  - expr: ALERTS{alertname="HoldfastStorageQuotaAlmostFull", alertstate="firing"}
    eval_time: 7m
    exp_samples:
    - labels: ALERTS{alertname="HoldfastStorageQuotaAlmostFull", alertstate="firing", severity="warning", namespace="mq", messagequeuecluster="orders", vhost="shop"}
      value: 1
  - {expr: 'ALERTS{alertname="HoldfastRateQuotaAlmostReached", alertstate="firing"}', eval_time: 25m, exp_samples: []}

- name: a user stays near its rate; another has a burst
  interval: 1m
  input_series:
  - {series: 'holdfast_quota_used{namespace="mq", messagequeuecluster="orders", user="app", quota="max-publish-bytes-per-second"}', values: 90x25}
  - {series: 'holdfast_quota_limit{namespace="mq", messagequeuecluster="orders", user="app", quota="max-publish-bytes-per-second"}', values: 100x25}
  - {series: 'holdfast_quota_used{namespace="mq", messagequeuecluster="orders", user="job", quota="max-publish-bytes-per-second"}', values: 0x9 100x3 0x12}
  - {series: 'holdfast_quota_limit{namespace="mq", messagequeuecluster="orders", user="job", quota="max-publish-bytes-per-second"}', values: 100x25}
  promql_expr_test:
  - expr: ALERTS{alertname="HoldfastRateQuotaAlmostReached", alertstate="firing"}
    eval_time: 12m
    exp_samples:
    - labels: ALERTS{alertname="HoldfastRateQuotaAlmostReached", alertstate="firing", severity="warning", namespace="mq", messagequeuecluster="orders", user="app", quota="max-publish-bytes-per-second"}
      value: 1
