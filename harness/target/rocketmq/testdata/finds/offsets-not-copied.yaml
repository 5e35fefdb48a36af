# In RocketMQ 5.5.0 a group lost all its offsets in a failover, after half a minute of commits:
#
#   assay run --target rocketmq --mode dledger --workload group --time 50s --rate 40 --plan FILE
#
# The verdict is permitted, because no page says when slaves copy offsets. But they never do once
# a consumer has pulled: https://github.com/apache/rocketmq/issues/10284
#
#   n3 06:29:36.906 ERROR BrokerControllerScheduledThread1 - SyncConsumerOffset Exception, 10.66.0.2:10911
#   com.alibaba.fastjson2.JSONException: not support unquoted name, offset 176, character 0, line 1, column 176, fastjson-version 2.0.59
#   n3 06:30:04.616 INFO DLegerRoleChangeHandler_1 - Finish handling broker role change succ=true term=3 role=LEADER
#
# "the group's offset of partition 0 went back from 366 to none", and one member processed 350
# committed messages again. The times are those of the run, rounded.
strikes:
  - {fault: "pause:coordinator", at: 6300ms, for: 6500ms}
  - {fault: "partition:coordinator", at: 27700ms, for: 3800ms}
  - {fault: "partition:coordinator", at: 45500ms, for: 3500ms}
