# The only slave is paused, and the operator restarts it as the master. With RocketMQ 5's default,
# inSyncReplicas=1, the old master acknowledged writes without waiting for it. Consumers read from
# the slave, because a master also serves unacknowledged messages.
#
# assay run --target rocketmq --nodes 2 --time 20s --set read-from=follower --set inSyncReplicas=1 --plan nemesis/plans/frozen-slave.yaml (exit 4)
# assay run --target rocketmq --nodes 2 --time 20s --set read-from=follower --set inSyncReplicas=2 --plan nemesis/plans/frozen-slave.yaml
strikes:
  - {fault: pause, nodes: n2, at: 3s, for: 12s}
  - {fault: "promote:follower", nodes: n2, after: 1, at: 1s, for: 1s}
