title: A power loss removes synced files, whose directories were never synced
kind: bug
# The commit log rolls, and the consume queues are synced, before the power loss.
run: >-
  --mode master-slave --nodes 1 --rate 40 --time 8s --set flushDiskType=SYNC_FLUSH --set disk.writeback=never
  --set mappedFileSizeCommitLog=32768 --set flushConsumeQueueThoroughInterval=1000
plan:
  strikes: [{fault: "power:all", at: 7s, for: 500ms}]
shows: [lost-write]
symptom: messages lost
signatures:
  - {class: lost-write, set: {disk: posix, flushDiskType: SYNC_FLUSH}, unlinked: "store-*/commitlog/*"}
  # A lost consume queue is rebuilt without its first entries.
  - class: replica-divergence
    after: [posix-power-loss]
    dropped: "store-*/consumequeue/*/*/*"
    log: fill pre blank space
  - class: lost-write
    detail: [log-start]
    after: [posix-power-loss]
    dropped: "store-*/consumequeue/*/*/*"
    log: fill pre blank space
bad: {target: rocketmq@5.5.0, label: disk=posix, run: --set disk=posix, seen: 3/3}
fixed: {target: rocketmq@5.5.0, label: disk=ext4, run: --set disk=ext4, seen: 0/3}
affects:
  scenarios: [all-lose-power]
  needs: a file system with weaker guarantees than ext4
why: >-
  The broker syncs its commit log and consume queues, but not the directories in which it created
  them. POSIX allows a power loss to remove such files. Recovery rebuilds a lost queue only from the
  log file of the checkpoint onwards.
taught: >-
  A checkpoint must not cover a file whose directory entry is not yet durable.
