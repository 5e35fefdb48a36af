---
name: delayed-syncs
why: Syncs are delayed on all nodes, then on the leader, and then on its followers. An acknowledgement
  that does not wait for them is proven early, even if the message is compressed or encrypted.
quiet: true
strikes:
  - {episode: 1, fault: "slowdisk:everything", at: 0s, for: 3s}
  - {episode: 1, fault: "slowdisk:leader", at: 6s, when: leader, for: 3s}
  - {episode: 1, fault: "slowdisk:all", except: [2], at: 11s, for: 3s}
