# The leader goes on without its follower, and is down when that is promoted.
strikes:
  - {fault: partition/alone, nodes: n2, at: 1s, for: 2s}
  - {fault: kill, nodes: n1, at: 2500ms, for: 6s}
  - {fault: "promote:follower", nodes: n2, at: 3500ms, for: 1s}
