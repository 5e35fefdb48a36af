# The reference that `assay list faults --all` and `assay list plans --all` add to the one-line
# descriptions of package nemesis. TestListDescribesEveryName compares the names.

faults:
  add:
    effect: replaced nodes
    note: It needs dledger mode, or your own client with WithMembership.
  clock:
    effect: nodes that read the shifted time
    variants:
      - {name: jump, doc: "shifts the clock by 100 ms to 10 minutes, in either direction"}
      - {name: forward, doc: advances the clock by 1 to 10 minutes}
      - {name: back, doc: sets the clock back by 1 to 10 minutes}
  configure:
    effect: nodes that report the change
    note: >-
      The run is INVALID if a node of a healthy cluster still lacks an acknowledged change, or its
      reversal, after 3 s, unless a fault with an impact occurred in between.
    variants:
      - {name: storage, doc: "changes retention, segment size, batch size or flush settings"}
      - {name: quorum, doc: increases min.insync.replicas by one}
      - {name: flush, doc: sets flush.messages=1}
      - {name: election, doc: disables unclean leader elections}
      - {name: grow, doc: adds partitions permanently}
  corrupt:
    effect: changed bits or bytes
    note: The repair has the impact disk.
    variants:
      - {name: log, doc: "flips bits in the log; in sim, it can also delete or truncate the log"}
      - {name: state, doc: "deletes a metadata file, such as the Raft vote (sim only)"}
      - {name: backup, doc: restores an older snapshot of the disk (sim only)}
  drop: {effect: dropped messages}
  elect:
    effect: elections and rejections
    note: It needs controllers.
  fsync:
    effect: failed syncs
    variants:
      - {name: every, doc: fails every sync}
      - name: pages
        doc: >-
          fails only the syncs of several pages of a file, because the next append does not write
          all of those again (not in sim)
  full: {effect: rejected writes}
  hold: {effect: delayed messages}
  kill: {effect: killed processes}
  loss:
    effect: dropped packets
    variants:
      - {name: packets, doc: drops 5 to 20% of the packets}
      - name: connections
        doc: >-
          drops most packets on every third connection between nodes, or to a single node (sim and
          linux only)
  partition:
    effect: dropped packets
    variants:
      - {name: halves, doc: "splits the cluster in two, with the affected node on the smaller side"}
      - {name: alone, doc: isolates each affected node from all other nodes}
      - {name: oneway, doc: blocks traffic in one direction only}
      - {name: ring, doc: "lets each node reach only its neighbours, and needs at least four nodes"}
      - name: bridge
        doc: >-
          is like halves, but one node of the other half, never a known leader, reaches both, as in
          Jepsen; it needs at least three nodes
      - name: with-clients
        doc: >-
          also puts each client on one side, or isolates a node without replicas from all clients;
          it can follow another variant, as in partition/alone/with-clients
  pause:
    effect: time paused
    note: In sim, the node's timers keep running.
    variants:
      - {name: anytime, doc: pauses at once}
      - name: writing
        doc: pauses during a write, so that a leader resumes still believing that it leads (sim only)
  power:
    effect: lost bytes
    note: An arbitrary part of the unflushed data is discarded.
  promote:
    effect: the epoch, the leader, and whether the promotion was safe
    note: >-
      It needs a manual failover, such as master-slave mode with failover=none. It chooses the node
      with the most messages, which may be the current leader. Only promote:follower can be forced,
      and a plan can name the node to promote.
  reassign:
    effect: moved partitions
    note: It needs controllers, and more brokers than min.insync.replicas.
    variants:
      - {name: "off", doc: moves all partitions off the node}
      - {name: swap, doc: "reverses the reassignment halfway, and moves the partitions off a second node"}
  remove:
    effect: removed nodes
    note: It needs dledger mode, or your own client with WithMembership.
  restart: {effect: restarted processes}
  serve:
    effect: the new leader, retries and reread messages
    note: It needs a target that supports transfer, and never runs on an existing cluster.
  slow: {effect: delayed packets}
  slowdisk:
    effect: delayed operations
    variants:
      - {name: late, doc: delays each fsync}
      - {name: hang, doc: blocks every fsync until the fault is healed (sim only)}
  transfer: {effect: the new leader}
  trim:
    effect: trimmed partitions
    note: >-
      It affects half of the first topic's partitions, and needs a Kafka that assay starts, without
      transactions, compaction or unclean elections. Only the records below the offset of a
      DeleteRecords request may be missing afterwards.
  unreadable: {effect: failed reads}
  upgrade: {effect: the version that the node reports}
  wipe: {effect: deleted bytes}

roles:
  - {name: one, doc: a random broker}
  - {name: leader, doc: the leader of a random replication group or partition}
  - {name: follower, doc: a follower of a random replication group or partition}
  - {name: minority, doc: a minority of a replication group}
  - {name: majority, doc: a majority of a replication group}
  - {name: all, doc: all brokers}
  - {name: isr, doc: the in-sync replicas of a random partition}
  - {name: out-of-isr, doc: the out-of-sync replicas of a random partition}
  - {name: controller, doc: the active controller}
  - {name: coordinator, doc: the consumer group coordinator of the group workload}
  - {name: txn-coordinator, doc: a transaction coordinator of the txn workload}
  - {name: helper, doc: "one auxiliary node, such as a name server or a dedicated controller"}
  - {name: everything, doc: all brokers and auxiliary nodes}

messages:
  - {name: append, doc: records sent to a follower}
  - {name: appended, doc: a follower's acknowledgement of records}
  - {name: produced, doc: Produce responses to clients}
  - {name: fetched, doc: Fetch responses to clients}
  - {name: rare, doc: "a third of all infrequent messages, in both directions"}
  - {name: heartbeat, doc: Raft heartbeats (dledger)}
  - {name: vote, doc: Raft vote requests (dledger)}
  - {name: voted, doc: Raft vote responses (dledger)}
  - {name: take-over, doc: Raft leadership transfers (dledger)}
  - {name: snapshot, doc: "Raft snapshots (dledger, and modes with controllers)"}
  - {name: decided, doc: the controller's response to an ISR change (modes with controllers)}
  - name: marker
    doc: >-
      transaction markers sent to another broker (modes with controllers, or several groups); hold
      delays one connection between each pair of nodes, so that a retry overtakes the held request
  - {name: marked, doc: "the responses that follow a marker; dropping them duplicates markers"}
  - name: verify
    doc: >-
      partition verification requests to a transaction coordinator (modes with controllers, or
      several groups); hold delays one connection between each pair of nodes
  - {name: verified, doc: the responses that follow a verification request}

triggers:
  - name: recorded
    doc: the node has persisted a new epoch, vote or role; this never occurs in modes with controllers
  - {name: led, doc: the node becomes leader}
  - {name: cut, doc: the node truncates records that its leader lacks}
  - {name: begun, doc: the node resets its log from a snapshot}
  - {name: asked, doc: the node has requested an ISR change from the controller}
  - {name: alone, doc: the leader learns that it is the only in-sync replica}
  - {name: rare, doc: "the node handles an infrequent type of message or file; this trigger waits only 3 s"}
  - {name: proposed, doc: the leader has a message that is not yet replicated (plans only)}
  - {name: copied, doc: the follower has written a message from its leader (plans only)}
  - name: lags
    doc: the node lags by 64 KiB, or by the stated bytes, as in "lags n2 1000" (plans only)

states:
  - name: new-leader
    doc: >-
      Another node leads a partition that the node led. After transfer or promote, any change
      counts.
  - name: no-leader
    doc: A partition that the node led has no leader, or its leader is down or paused.
  - name: leader
    doc: Any partition has a reachable leader.
  - name: shrunk-isr
    doc: >-
      The node has left the ISR of a partition. This needs a target that reports in-sync replicas.
  - name: sole-isr
    doc: >-
      A reachable leader is the only in-sync replica of a partition. If step ID is a reassignment,
      it has moved that partition.
  - name: catching-up
    doc: The node is reachable, and not yet in sync.
  - name: caught-up
    doc: The node is in sync in all its partitions.
  - name: reassigning
    doc: The reassignment of step ID, or its reversal, is accepted and not complete.
  - name: reassigned
    doc: The reassignment of step ID has moved all partitions off its node.
  - name: restarted
    doc: The node is healed, and has finished starting.
  - name: recovered
    doc: >-
      The cluster is ready for another episode. All earlier steps must be healed. If this wait or a
      later one fails, the episode still counts.
  - name: rare-log
    doc: >-
      A server logs a kind of line that none logged before the first fault. Each kind triggers once,
      and the role one selects that server.

# What the steps of a decisive episode are, if its purpose does not say it.
episodes:
  deposed-leader: >-
    They write for 3 s. If the leader is not known, each node is isolated in turn.
  lone-follower: >-
    The replicas that an acknowledgement does not need are isolated. The others then crash, and only
    one follower returns with the isolated ones.
  lone-leader: >-
    The replicas that an acknowledgement does not need are isolated. The others then crash, and only
    the leader returns with the isolated ones.
  offline-consumer: If the guarantee covers no restart, the nodes are paused instead.
  write-after-failed-sync: >-
    The failed sync covers several pages, and the node then restarts. Linux keeps those pages only
    in its cache, so a server that appends after them has a hole in its log. This needs real nodes
    on assay's disk.
  removed-leader: This needs membership changes on real nodes.
  replaced-follower: This needs membership changes on real nodes.
  follower-first: >-
    It stays alone for longer than an election. If the leader is not known, up to three nodes take
    turns.
  forced-promotion: The promotion is forced, and needs a manual failover.

crashes:
  - {name: crash@STEP, doc: "All nodes crash when one reaches the step, and clients read before any new write."}
  - {name: crash@restart@STEP, doc: All nodes crash when one reaches the step while they restart.}
  - name: crash@STEP@STEP
    doc: All nodes crash at the second step, during the recovery from a crash at the first.
  - name: crash@lag@STEP
    doc: A follower returns after 7 s, and crashes while it catches up, possibly from a snapshot.
  - {name: crash@rejoin@STEP, doc: A deposed leader crashes while it rejoins.}
  - name: crash@first-start@STEP
    doc: >-
      A follower is wiped, recovers, is wiped again, and crashes while it starts. A single node is
      wiped before any write. Each such episode has a run of its own.
  - name: crash@load, crash@lag, crash@rejoin, crash@first-start
    doc: These have no step, and show which steps exist.
