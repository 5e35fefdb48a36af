# The leader goes on without its follower, and loses its disk.
strikes:
  - {fault: pause, nodes: n2, at: 1s, for: 2s}
  - {fault: wipe, nodes: n1, at: 2500ms, for: 1s}
