# RocketMQ 5.5.0 lost 49 acknowledged messages, on a busy machine:
#
#   assay run --target rocketmq --mode dledger --time 30s --rate 60 --clients 20 --seed 307 --plan FILE
#
# n3 led, and was killed twice. The plan names the nodes of that run: another run may elect another.
#
# DLedgerCommitLog.dledgerRecoverAbnormally adds up the sizes of the messages, without the 48 bytes
# of each entry's header: 174417 - 561 * 48 = 147489. It cuts the consume queues there. Indexing
# goes on at the committed position, 162041, so the messages in between are in no queue of n3.
#
# n3 at its second start:
#   05:25:08.710 INFO main - recover current consume queue over store-0/consumequeue/log/0/00000000000000000000 1600
#   05:25:08.803 INFO main - Recover data to the end entryIndex=560 processOffset=174417 lastFileOffset=0 cha=174417
#   05:25:08.818 INFO main - Recover to get committed index=517 from checkpoint
#   05:25:09.073 WARN main - dledger maxPhyOffsetOfConsumeQueue(150621) >= processOffset(147489), truncate dirty logic files
#   05:25:09.074 INFO main - message store recover end, and the max phy offset = 162041
#   05:25:13.562 INFO DLegerRoleChangeHandler_1 - Begin handling broker role change term=1 role=LEADER currStoreRole=ASYNC_MASTER
#   05:25:14.062 WARN ReputMessageService - [BUG]logic queue order maybe wrong, expectLogicOffset: 1560 currentLogicOffset: 1440 Topic: log QID: 0 Diff: 120
#
# In the end n3 shows message 71 of that queue, and then 78. n1 and n2 show 72 to 77 too. n3
# acknowledges later sends with the offsets from 83 on, which older messages have on n1 and n2.
strikes:
  - {fault: partition, nodes: [n2], at: 3208ms, for: 6822ms}
  - {fault: kill, nodes: [n3], at: 9886ms, for: 1653ms}
  - {fault: pause, nodes: [n2], at: 13413ms, for: 5878ms}
  - {fault: restart, nodes: [n1], at: 15209ms, for: 1682ms}
  - {fault: partition, nodes: [n3], at: 23037ms, for: 4258ms}
  - {fault: kill, nodes: [n3], at: 23909ms, for: 2735ms}
