title: Young streams vanish when all nodes are killed
kind: bug
source: https://github.com/nats-io/nats-server/issues/6888
run: --nemesis kill:all --time 5s --interval 4s
shows: [lost-write]
symptom: stream gone
bad: {target: nats@2.10.20}
fixed: {target: nats@2.10.23}
