package assess

import (
	"github.com/assay-project/assay/cli/internal/assess/kafkaconf"
	"github.com/assay-project/assay/cli/internal/assess/natsconf"
	"github.com/assay-project/assay/cli/internal/assess/redisconf"
	"github.com/assay-project/assay/cli/internal/assess/rocketmqconf"
	"github.com/assay-project/assay/harness/target"
)

// withReaders returns the targets, with the readers of the built-in systems' configuration files.
func withReaders(targets []*target.Target) (all []*target.Target) {
	readers := map[string]func([]target.UserFile, string) (*target.Settings, error){
		"kafka": kafkaconf.ReadSettings, "nats": natsconf.ReadSettings,
		"redis": redisconf.ReadSettings, "rocketmq": rocketmqconf.ReadSettings,
	}
	for _, t := range targets {
		if t.ReadSettings == nil {
			withReader := *t
			withReader.ReadSettings, t = readers[t.Name], &withReader
		}
		all = append(all, t)
	}
	return all
}
