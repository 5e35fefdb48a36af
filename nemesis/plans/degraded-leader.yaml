# The only follower is paused, and then the leader loses its disk. With on-timeout=weak, writes
# during the pause get only weak acknowledgements, so no guaranteed write is lost. With
# on-timeout=refuse they are rejected. With on-timeout=degrade (as in JD's JMQ 2), the leader
# reports that it is degraded and acknowledges them alone: those writes are lost, but earlier ones
# survive.
#
# assay run --mode master-slave --nodes 2 --time 20s --seed 1 --set preset=vendor --set replication=sync --plan nemesis/plans/degraded-leader.yaml
# assay run --mode master-slave --nodes 2 --time 20s --seed 1 --set preset=vendor --set replication=sync --set on-timeout=refuse --plan nemesis/plans/degraded-leader.yaml
# assay run --mode master-slave --nodes 2 --time 20s --seed 1 --set preset=vendor --set replication=sync --set on-timeout=degrade --plan nemesis/plans/degraded-leader.yaml (exit 4)
strikes:
  - {fault: pause, nodes: n2, at: 4s, for: 10s}
  - {fault: wipe, nodes: n1, at: 12s, for: 3s}
