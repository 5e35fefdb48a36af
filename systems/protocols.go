package systems

import (
	"slices"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/etcd"
	"github.com/assay-project/assay/harness/target/kafka"
	"github.com/assay-project/assay/harness/target/nats"
	"github.com/assay-project/assay/harness/target/rabbitmq"
	"github.com/assay-project/assay/harness/target/redis"
	"github.com/assay-project/assay/harness/target/rocketmq"
	"github.com/assay-project/assay/harness/target/targetfile"
	"github.com/assay-project/assay/systems/internal/ownclient"
)

// protocols returns the clients that target files can use.
func protocols() targetfile.Protocols {
	remoting := rocketmq.Target()
	// Controller mode is excluded: its admin client needs the controllers that the built-in target
	// starts.
	remoting.Modes = slices.DeleteFunc(remoting.Modes, func(m target.Mode) bool { return m.Name == "controller" })
	return targetfile.Protocols{
		targetfile.AnyProtocol: ownclient.Unknown(),

		"amqp": {Target: rabbitmq.Compatible(), Port: "amqp"},
		"etcd": {Target: etcd.Target(), Options: []string{"consistency"}},
		"kafka": {
			Target: kafka.Compatible(), Port: "kafka", LeaderResponds: true,
			Options: []string{"enable.idempotence", "first.broker.id", "linger.ms", "replication.factor", "vary"},
		},
		"nats":     {Target: nats.Target(), Options: []string{"put"}},
		"redis":    {Target: redis.Target(), Port: "redis", LeaderResponds: true, Options: []string{"wait", "waitaof"}},
		"rocketmq": {Target: remoting, Port: "broker", LeaderResponds: true},
	}
}
