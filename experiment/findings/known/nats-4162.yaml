title: KV reads return old values after a restart
kind: bug
source: https://github.com/nats-io/nats-server/issues/4162
bad: {target: nats@2.9.16}
tried: >-
  The bug is in direct gets, which the target does not send. With a trial client that does, three
  runs restarted a follower. Reads were up to 0.6 s old after the restart, and up to 5 ms before it.
  But NATS allows stale direct gets and names no bound, so no run is invalid for them. 2.9.17 was not
  run.
