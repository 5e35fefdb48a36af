# The brokers lose each other, and clients still reach both.
strikes:
  - {fault: "partition:leader/alone", at: 3s, for: 20s}
