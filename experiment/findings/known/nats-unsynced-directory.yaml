title: sync_interval=always does not sync the directory of a new block
kind: bug
run: --nodes 1 --time 2s --rate 60 --set sync_interval=always --set disk.writeback=never
plan:
  strikes: [{fault: "power:all", at: 1500ms, for: 100ms}]
shows: [lost-write]
symptom: messages lost
signatures:
  # A replica that loses a block of its Raft log forgets entries that it has acknowledged.
  - {class: lost-write, set: {disk: posix}, unlinked: &raft "data/jetstream/$SYS/_js_/S-*/msgs/*.blk"}
  - {class: poll-skip, set: {disk: posix}, unlinked: *raft}
  - {class: replica-divergence, set: {disk: posix}, unlinked: *raft}
  - {class: stall, detail: [no-recovery], set: {disk: posix}, unlinked: *raft}
  - {class: duplicate, workload: queue, set: {disk: posix}, unlinked: "data/jetstream/$SYS/_js_/C-*/msgs/*.blk"}
  # One that loses a block of the stream continues after a gap, or waits for a leader to fill it.
  - {class: lost-write, set: {disk: posix}, unlinked: &stream "data/jetstream/$G/streams/*/msgs/*.blk"}
  - {class: poll-skip, set: {disk: posix}, unlinked: *stream}
  - {class: replica-divergence, set: {disk: posix}, unlinked: *stream}
  - {class: stall, detail: [no-recovery], set: {disk: posix}, unlinked: *stream}
  # Without the block of the metadata group, the servers delete the streams.
  - {class: lost-write, detail: [log-start], after: [posix-power-loss], dropped: "data/jetstream/$SYS/_js_/_meta_/msgs/*.blk"}
  - {class: stall, after: [posix-power-loss], dropped: "data/jetstream/$SYS/_js_/_meta_/msgs/*.blk", log: Detected orphaned stream}
bad: {target: nats@2.15.3, label: disk=posix, run: --set disk=posix, seen: 9/10}
fixed: {target: nats@2.15.3, label: disk=ext4, run: --set disk=ext4, seen: 0/10}
affects:
  scenarios: [all-lose-power]
  needs: a file system with weaker guarantees than ext4
why: >-
  The server syncs each message block, but not the directory in which it created the block. POSIX
  allows a power loss to remove such a file. ext4 keeps it, because the sync commits the journal.
taught: >-
  A new file is durable only after its directory is synced.
