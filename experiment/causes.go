package experiment

import (
	"os"
	"time"

	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target"
)

// describeSystem collects the configuration and server logs that root-cause analysis needs for a
// run.
func (c Catalog) describeSystem(in *checkInput, guarantee *contract.Promise) cause.System {
	m := in.manifest
	if m == nil {
		return cause.System{Options: in.Assume}
	}
	system := cause.System{Options: m.Options, Copies: guarantee.Copies, Buffered: guarantee.Buffered}
	for _, node := range target.NodeNames(m.Nodes) {
		system.Nodes = append(system.Nodes, string(node))
	}
	if in.dir != nil && m.Env != EnvSim { // a simulation's clock does not begin at m.Start
		system.Logs, system.PartitionNames = serverLogs(in.run, in.dir, m.Start), partitionNames(in.run, m.Workload)
	}
	t, err := c.TargetOf(recordedTarget(m))
	if err != nil {
		return system
	}
	if t.Remedies != nil {
		system.Remedies = t.Remedies(target.Config{Mode: m.Mode, Nodes: m.Nodes, Options: m.Options})
	}
	if t.LogPatterns == nil || in.dir == nil {
		return system
	}
	system.Quote = func(span cause.LogSpan) string {
		log, err := os.Open(in.dir.NodeLog(span.Node))
		if err != nil {
			return "" // not every environment has the servers' logs
		}
		defer log.Close()
		query := target.LogQuery{
			Part:      span.Part,
			Topic:     in.run.Topics[span.Part],
			Index:     indexInTopic(in.run, span.Part),
			Recovered: span.Recovered,
		}
		return findLogLine(log, t.LogPatterns(query), m.Start, time.Duration(span.From), time.Duration(span.To))
	}
	return system
}
