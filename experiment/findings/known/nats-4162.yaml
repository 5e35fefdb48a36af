title: KV reads return old values after a restart
kind: bug
source: https://github.com/nats-io/nats-server/issues/4162
bad: {target: nats@2.9.16}
tried: >-
  The bug affects direct gets, which the target does not use. In three runs with an experimental
  client that uses them, reads were up to 0.6 s stale after a follower restart, and up to 5 ms
  before it. NATS allows direct gets to be arbitrarily stale, so this is not a violation. 2.9.17 is
  untested.
