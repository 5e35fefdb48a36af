title: A power loss takes the last second of writes
kind: setting
source: https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/
run: --nodes 2 --time 4s --clients 30
plan:
  # Several times, because a power loss may keep all that was not synced.
  strikes:
    - {fault: "power:all", at: 700ms, for: 100ms}
    - {fault: "power:all", after: 1, at: 700ms, for: 100ms}
    - {fault: "power:all", after: 2, at: 700ms, for: 100ms}
    - {fault: "power:all", after: 3, at: 700ms, for: 100ms}
    - {fault: "power:all", after: 4, at: 700ms, for: 100ms}
shows: [lost-write]
symptom: writes lost
bad: {target: redis, label: appendfsync=everysec, seen: 10/10}
fixed: {target: redis, run: --set appendfsync=always, label: appendfsync=always, seen: 0/10}
why: >-
  By default Redis answers at once, and syncs its append-only file once a second. After a restart,
  replicas copy whatever their master has left.
taught: >-
  A replica is no backup: it follows a master that has forgotten.
