title: A killed member skips a write for good
kind: bug
source: https://github.com/etcd-io/etcd/issues/13766
bad: {target: etcd@3.5.2}
tried: >-
  4 runs with backend-batch-interval=1ms and slow disks, at up to 300 operations a second, each with
  two kills of a follower and one of all. No replicas differed. The report had a far higher load.
