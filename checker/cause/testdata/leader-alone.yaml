# Clients still reach a leader that no other node reaches.
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: partition/alone, nodes: n1, after: 1, at: 1s, for: 5s}
