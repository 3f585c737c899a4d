# The messages that a bad deploy has acknowledged within one hour, from the cluster's own archive, in a new queue.
apiVersion: holdfast.dev/v1beta1
kind: MessageQueueRestore
metadata: {name: bills-replay}
spec:
  cluster: {name: orders}
  from: {archive: {}}
  replay:
    vhost: /
    queue: bills
    newName: bills-replay
    since: "2026-12-24T09:00:00Z"
    until: "2026-12-24T10:00:00Z"
    by: end
    selector: kind = 'invoice'
    fates: [acknowledged]
