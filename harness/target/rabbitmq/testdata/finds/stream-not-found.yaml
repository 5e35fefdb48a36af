# RabbitMQ 3.10.8 did not serve a stream again after all nodes had been down, on a busy machine:
#
#   assay run --target rabbitmq --mode stream --time 30s --rate 60 --clients 20 --seed 401 --plan FILE
#
# The stream got a writer and both replicas. Yet every node refused every consumer and returned
# every publish with NO_ROUTE, until the run ended 100 s later. 181 confirmed messages could not be
# read. The logs do not show the cause: the coordinator restores the queue's record at level debug.
#
#   n1 06:15:06.393122 [info] Recovering 1 queues of type rabbit_stream_queue took 0ms
#   n2 06:15:06.836367 [notice] rabbit_stream_coordinator: candidate -> leader in term: 3 machine version: 2
#   n2 06:15:07.270639 [info] rabbit_stream_coordinator: started writer __assay_1798265625756611381 on 'rabbit@10.66.0.1' in 3
#   n3 06:15:07.428075 [info] Recovering 1 queues of type rabbit_stream_queue took 0ms
#   n1 06:15:07.711279 [info] osiris_writer:init/1: name: __assay_1798265625756611381 last offset: 188 committed chunk id: -1 epoch: 3
#   n1 06:15:09.400427 [info] Server startup complete; 0 plugins started.
#   n1 06:15:10.460719 [error] operation queue.declare caused a channel exception not_found: home node 'rabbit@10.66.0.1' of durable queue 'assay' in vhost '/' is down or inaccessible
#   n3 06:16:50.898335 [error] operation basic.consume caused a channel exception not_found: home node 'rabbit@10.66.0.1' of durable queue 'assay' in vhost '/' is down or inaccessible
strikes:
  - {fault: pause, nodes: [n3], at: 3189ms, for: 7387ms}
  - {fault: kill, nodes: [n1], at: 9652ms, for: 1799ms}
  - {fault: partition, nodes: [n3], at: 13233ms, for: 2648ms}
  - {fault: kill, nodes: [n2], at: 15231ms, for: 2177ms}
  - {fault: partition, nodes: [n3], at: 22617ms, for: 3390ms}
  - {fault: restart, nodes: [n3], at: 23465ms, for: 2314ms}
