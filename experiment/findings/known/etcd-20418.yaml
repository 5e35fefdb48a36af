title: A paused leader answers with a stale read
kind: bug
source: https://github.com/etcd-io/etcd/issues/20418
bad: {target: etcd@3.5.21}
tried: >-
  6 runs of the workload register on a slow network, each with four pauses of the leader of 3.5 s.
  All were valid. The mend gives each retry of a ReadIndex request an id of its own, so the bug
  seems to need an old answer that arrives after such a retry. No fault here orders single messages.
