# The rows of docs/table.md: every acknowledgement level of every system pair, under every fault.
# rows.go defines the keys. Each text is [English, Chinese].

# One partition and one message for each send, so that a run has one leader and one log.
set: {topics: 1, partitions: 1, batch: 1, size: 1000, deaths: 0}
rate: 20
clients: 12

# Each injection's time is relative to the previous one. The last injection is the measured fault.
# The first one waits until a new JVM has loaded its classes.
faults:
  - id: leader
    what: [leader crashes, 主节点宕机]
    strikes: # the network partition makes the followers lag, however fast the machine is
      - {fault: "partition:leader/alone", at: 10s, for: 2s}
      - {fault: "kill:leader", at: 1s}
  - id: all
    what: [all nodes crash, 全部宕机]
    strikes:
      - {fault: "kill:all", at: 10s, for: 5s}
  - id: power
    what: [all nodes lose power, 全部断电]
    tries: 3 # one disk in six keeps its unsynced data
    strikes: # this pick makes a flush take up to 1.2 s, so one is always pending
      - {fault: "slowdisk:all", at: 10s, for: 3s, pick: 3}
      - {fault: "power:all", at: 2s, for: 5s}
  - id: last
    what: [last in-sync replica loses its disk, 最后的同步副本丢盘]
    strikes: # the followers leave the ISR, and resume after the leader is wiped
      - {fault: transfer, nodes: [n1], at: 10s, for: 1s}
      - {fault: pause, nodes: [n2, n3], at: 2s, for: 10s}
      - {fault: wipe, nodes: [n1], at: 7s}
  - id: split
    what: [leader is isolated, 主节点被隔离]
    rate: 200 # so that some polls follow an acknowledgement within milliseconds
    strikes:
      - {fault: "partition:leader/alone/with-clients", at: 10s}
  - id: slow
    what: [slow follower, 从节点变慢]
    strikes:
      - {fault: "slow:follower", at: 10s, for: 5s}
  - id: load # no faults; measures throughput
    what: [none; full load, 无故障，满负载]
  - id: acks
    what: [slow disks, 磁盘变慢]
    copies: true
    rate: 200
    strikes: # otherwise a sync that no node waits for can always be in time, on a busy machine
      - {fault: "slowdisk:all", at: 4s, for: 5s, pick: 3}

pairs:
  - id: isr
    what: [Kafka, Kafka]
    nodes: 3
    hold: 14s
    real:
      target: kafka
      mode: kraft
      set: {controllers: 1, broker.session.timeout.ms: 3000, replica.lag.time.max.ms: 4000, replica.fetch.min.bytes: 1}
    reference:
      mode: isr
      set: {preset: vendor, controllers: 1, broker.session.timeout.ms: 3000, replica.lag.time.max.ms: 4000, eligible.leader.replicas.enable: true}
    levels:
      - id: alone
        real: {acks: 1}
        reference: {acks: 1}
      - id: copied
        real: {acks: all, min.insync.replicas: 2}
        reference: {acks: all, min.insync.replicas: 2}
      - id: flushed
        real: {acks: all, min.insync.replicas: 2, flush.messages: 1}
        reference: {acks: all, min.insync.replicas: 2, flush.messages: 1}

  - id: ms
    what: [RocketMQ master-slave, RocketMQ 主从]
    nodes: 2
    hold: 8s
    real: {target: rocketmq, mode: master-slave, set: {slaveTimeout: 3000}}
    reference: {mode: master-slave, set: {preset: vendor, replication.timeout.ms: 3000, visible: appended}}
    levels:
      - id: alone
        real: {inSyncReplicas: 1}
        reference: {replication: async}
      - id: copied
        real: {inSyncReplicas: 2}
        reference: {replication: sync, copies: 2}
      - id: flushed
        real: {inSyncReplicas: 2, flushDiskType: SYNC_FLUSH}
        reference: {replication: sync, copies: 2, flush: leader}
    strikes:
      last: # a frozen slave would find the messages in its socket. The heal promotes the slave
        - {fault: "kill:follower", at: 10s, for: 4s}
        - {fault: "wipe:leader", at: 3s}

  - id: dledger
    what: [RocketMQ DLedger, RocketMQ DLedger]
    nodes: 3
    hold: 18s
    # DLedger detects a leader failure after a fixed 6 s, and the reference broker after 3 to 9 s.
    real: {target: rocketmq, mode: dledger}
    reference: {mode: dledger, set: {heartbeat.ms: 3000, election.ms: 3000, lease.ms: 3000}}
    levels: # DLedger always waits for a majority, and never for a disk
      - id: copied
        reference: {flush: async}
    strikes:
      last: # Raft has no ISR: the leader is just ahead of the others
        - {fault: "partition:leader/alone", at: 10s, for: 3s}
        - {fault: "wipe:leader", at: 1s}

limits:
  - rows: [isr-alone-last]
    why:
      - >-
        Both systems lose data, but Kafka loses more. Its last in-sync replica restarts with an empty disk and becomes leader,
        so the whole log is lost. In the reference broker, that node rejoins but is not elected. The operator elects the replica
        with the longest log, and only the records missing from that log are lost.
      - 两边都丢，但 Kafka 丢得更多：最后的同步副本空盘回来后继续当主，整个日志都没了。参考 Broker 的节点空盘回来后不会当选，由运维让最长的日志接着写，只丢它缺少的部分。
