# Clients still reach the isolated primary when a standby replaces it.
strikes:
  - {fault: "partition:leader/alone", at: 2s, for: 4s}
  - {fault: "promote:follower", at: 4s, for: 2s}
