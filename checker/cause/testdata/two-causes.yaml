# The leader loses power, and later its disk with messages that nobody has copied.
strikes:
  - {fault: pause, nodes: n2, at: 1s, for: 6s}
  - {fault: power, nodes: n1, at: 2400ms, for: 500ms}
  - {fault: wipe, nodes: n1, at: 6500ms, for: 1s}
