title: Slaves never copy the offsets of consumer groups
kind: bug
source: https://github.com/apache/rocketmq/issues/10284
bad: {target: rocketmq@5.5.0}
tried: >-
  A group commits, the sends stop for 15 s, and the master is killed. On 5.5.0 the offsets went back
  in 5 of 5 runs, each with the issue's exception. But they also went back in 2 of 5 runs of 5.3.3.
  RocketMQ permits any step back, so the class offset-regress does not tell the two apart.
