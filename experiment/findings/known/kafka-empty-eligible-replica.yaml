title: An empty replica stays eligible after a reassignment, and is elected
kind: bug
run: --set controllers=1 --set min.insync.replicas=2 --set flush.messages=1 --set topics=1 --time 30s --rate 50
plan:
  strikes:
    # The replicas are n2,n3 from 3 s, n1,n3 from 13 s, and all three from 23 s.
    - {fault: reassign/swap, nodes: [n1, n2], at: 3s, for: 20s}
    # n3 is down, so the second move ends with the ISR n1. n2 deletes its log, and stays eligible.
    - {fault: kill, nodes: n3, at: 7s, for: 20s}
    # n2 is added again after n1 has died, but before n1 is fenced. It copies nothing, and is elected.
    - {fault: kill, nodes: n1, at: 22500ms, for: 5s}
shows: [lost-write]
symptom: messages lost
signatures:
  - class: lost-write
    cause: removed-replica-elected
    needs: [isr-below-minimum]
    since: 4.0.0
    unless: {eligible.leader.replicas.version: "0"}
bad: {target: kafka@4.4.0, label: ELR on, seen: 2/2}
fixed: {target: kafka@4.4.0, run: --set eligible.leader.replicas.version=0, label: ELR off, seen: 0/1}
affects:
  since: 4.0.0
  min_nodes: 2
  set: {eligible.leader.replicas.version: "1"}
  unless: {min.insync.replicas: "1"}
  needs: broker failures during reassignments
why: >-
  While the ISR is below its minimum, the controller keeps its former members as eligible leader
  replicas (ELR), even one that a reassignment has removed. That replica deletes its log. If it is
  added again and the leader fails, it is elected, and the other replicas truncate to offset 0.
taught: A replica must lose its eligibility when it loses its data.
