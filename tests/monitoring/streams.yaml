# The alerts about streams. They must fire for the cluster "orders", and for no other.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:

- name: a consumer stands still, and its stream gets another leader; one of calm replays a day, and one of busy is 5 minutes behind
  interval: 1m
  input_series:
  - {series: 'holdfast_streams_max_lag_seconds{namespace="shop", messagequeuecluster="orders", pod="orders-0-0"}', values: 0+60x14 0x30}
  - {series: 'holdfast_streams_max_lag_seconds{namespace="shop", messagequeuecluster="orders", pod="orders-1-0"}', values: 0x14 900+60x30}
  - {series: 'holdfast_streams_max_lag_seconds{namespace="shop", messagequeuecluster="calm", pod="calm-0-0"}', values: 0x9 86400-1000x35}
  - {series: 'holdfast_streams_max_lag_seconds{namespace="shop", messagequeuecluster="busy", pod="busy-0-0"}', values: 300x45}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="HoldfastStreamConsumerLags", alertstate="firing"}', eval_time: 19m, exp_samples: []}
  - expr: ALERTS{alertname="HoldfastStreamConsumerLags", alertstate="firing"}
    eval_time: 22m
    exp_samples:
    - labels: ALERTS{alertname="HoldfastStreamConsumerLags", alertstate="firing", severity="warning", namespace="shop", messagequeuecluster="orders"}
      value: 1

- name: a stream has no limit; that of calm gets a policy after 10 minutes
  interval: 1m
  input_series:
  - {series: 'holdfast_streams_without_limit{namespace="shop", messagequeuecluster="orders", pod="orders-0-0"}', values: 1x70}
  - {series: 'holdfast_streams_without_limit{namespace="shop", messagequeuecluster="calm", pod="calm-0-0"}', values: 1x9 0x60}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="HoldfastStreamWithoutLimit", alertstate="firing"}', eval_time: 59m, exp_samples: []}
  - expr: ALERTS{alertname="HoldfastStreamWithoutLimit", alertstate="firing"}
    eval_time: 61m
    exp_samples:
    - labels: ALERTS{alertname="HoldfastStreamWithoutLimit", alertstate="firing", severity="warning", namespace="shop", messagequeuecluster="orders"}
      value: 1

- name: limits add up to 70 % of a volume; those of calm to less, and new does not know its volume yet
  interval: 1m
  input_series:
  - {series: 'holdfast_streams_claimed_bytes{namespace="shop", messagequeuecluster="orders", pod="orders-0-0"}', values: 100x4 700x20}
  - {series: 'holdfast_disk_size_bytes{namespace="shop", messagequeuecluster="orders", pod="orders-0-0"}', values: 1000x25}
  - {series: 'holdfast_streams_claimed_bytes{namespace="shop", messagequeuecluster="calm", pod="calm-0-0"}', values: 690x25}
  - {series: 'holdfast_disk_size_bytes{namespace="shop", messagequeuecluster="calm", pod="calm-0-0"}', values: 1000x25}
  - {series: 'holdfast_streams_claimed_bytes{namespace="shop", messagequeuecluster="new", pod="new-0-0"}', values: 100x25}
  - {series: 'holdfast_disk_size_bytes{namespace="shop", messagequeuecluster="new", pod="new-0-0"}', values: 0x25}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="HoldfastStreamsMayFillDisk", alertstate="firing"}', eval_time: 14m, exp_samples: []}
  - expr: ALERTS{alertname="HoldfastStreamsMayFillDisk", alertstate="firing"}
    eval_time: 16m
    exp_samples:
    - labels: ALERTS{alertname="HoldfastStreamsMayFillDisk", alertstate="firing", severity="warning", namespace="shop", messagequeuecluster="orders", pod="orders-0-0"}
      value: 1

- name: a stream with a limit of age alone would use up the free space in 5 hours; that of calm in 8
  interval: 1m
  input_series:
  - {series: 'holdfast_streams_unbounded_bytes{namespace="shop", messagequeuecluster="orders", pod="orders-0-0"}', values: 0+100x45}
  - {series: 'rabbitmq_disk_space_available_bytes{namespace="shop", messagequeuecluster="orders", pod="orders-0-0"}', values: 40000x45}
  - {series: 'rabbitmq_disk_space_available_limit_bytes{namespace="shop", messagequeuecluster="orders", pod="orders-0-0"}', values: 10000x45}
  - {series: 'holdfast_streams_unbounded_bytes{namespace="shop", messagequeuecluster="calm", pod="calm-0-0"}', values: 0+100x45}
  - {series: 'rabbitmq_disk_space_available_bytes{namespace="shop", messagequeuecluster="calm", pod="calm-0-0"}', values: 58000x45}
  - {series: 'rabbitmq_disk_space_available_limit_bytes{namespace="shop", messagequeuecluster="calm", pod="calm-0-0"}', values: 10000x45}
  # The disk of full is below its limit for another reason.
  - {series: 'holdfast_streams_unbounded_bytes{namespace="shop", messagequeuecluster="full", pod="full-0-0"}', values: 0x45}
  - {series: 'rabbitmq_disk_space_available_bytes{namespace="shop", messagequeuecluster="full", pod="full-0-0"}', values: 5000x45}
  - {series: 'rabbitmq_disk_space_available_limit_bytes{namespace="shop", messagequeuecluster="full", pod="full-0-0"}', values: 10000x45}
  promql_expr_test:
  - expr: ALERTS{alertname="HoldfastStreamsMayFillDisk", alertstate="firing"}
    eval_time: 40m
    exp_samples:
    - labels: ALERTS{alertname="HoldfastStreamsMayFillDisk", alertstate="firing", severity="warning", namespace="shop", messagequeuecluster="orders", pod="orders-0-0"}
      value: 1

- name: a stream grows while nobody reads it
  interval: 1m
  input_series:
  - {series: 'rabbitmq_queue_messages_ready{namespace="shop", messagequeuecluster="calm", pod="calm-0-0"}', values: 10+10x70}
  - {series: 'rabbitmq_consumers{namespace="shop", messagequeuecluster="calm", pod="calm-0-0"}', values: 0x70}
  - {series: 'holdfast_messages_without_consumer{namespace="shop", messagequeuecluster="calm", pod="calm-0-0"}', values: 0x70}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="HoldfastQueuesGrowWithoutConsumers", alertstate="firing"}', eval_time: 60m, exp_samples: []}

- name: a transaction stays open; those of calm take 5 minutes each
  interval: 1m
  input_series:
  - {series: 'holdfast_kafka_oldest_transaction_seconds{namespace="shop", messagequeuecluster="orders", pod="orders-0-0"}', values: 0+60x17}
  - {series: 'holdfast_kafka_oldest_transaction_seconds{namespace="shop", messagequeuecluster="calm", pod="calm-0-0"}', values: 0+60x5 0+60x5 0+60x5}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="HoldfastKafkaTransactionStaysOpen", alertstate="firing"}', eval_time: 10m, exp_samples: []}
  - expr: ALERTS{alertname="HoldfastKafkaTransactionStaysOpen", alertstate="firing"}
    eval_time: 13m
    exp_samples:
    - labels: ALERTS{alertname="HoldfastKafkaTransactionStaysOpen", alertstate="firing", severity="warning", namespace="shop", messagequeuecluster="orders"}
      value: 1

- name: aborted transactions add up; the producers of calm stay at half of the limit
  interval: 1m
  input_series:
  - {series: 'holdfast_kafka_producers_bytes{namespace="shop", messagequeuecluster="orders", pod="orders-0-0"}', values: 0+50x20}
  - {series: 'holdfast_kafka_producers_limit_bytes{namespace="shop", messagequeuecluster="orders", pod="orders-0-0"}', values: 1000x20}
  - {series: 'holdfast_kafka_producers_bytes{namespace="shop", messagequeuecluster="calm", pod="calm-0-0"}', values: 500x20}
  - {series: 'holdfast_kafka_producers_limit_bytes{namespace="shop", messagequeuecluster="calm", pod="calm-0-0"}', values: 1000x20}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="HoldfastKafkaProducerMemoryAlmostFull", alertstate="firing"}', eval_time: 14m, exp_samples: []}
  - expr: ALERTS{alertname="HoldfastKafkaProducerMemoryAlmostFull", alertstate="firing"}
    eval_time: 17m
    exp_samples:
    - labels: ALERTS{alertname="HoldfastKafkaProducerMemoryAlmostFull", alertstate="firing", severity="warning", namespace="shop", messagequeuecluster="orders"}
      value: 1
