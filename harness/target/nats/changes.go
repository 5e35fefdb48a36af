package nats

import (
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/semver"
)

// configChanges is target.Target.Changes. Syncing comes first, because replicas that do not sync can
// diverge after a power loss.
func configChanges(c target.Config) []target.Change {
	sync := target.Change{Set: map[string]string{optSync: always}, Restarts: true}
	if lacksSyncInterval(c.Options[target.OptVersion]) {
		sync.Set[target.OptVersion] = version
		sync.Steps = []target.Step{{Text: "Upgrade every server to NATS 2.10 or newer. Older ones do not start with " + optSync + "."}}
	}
	sync.Steps = append(sync.Steps, target.Step{
		Text: "Set " + optSync + ": always in the jetstream block of every server (2.10 or newer), and restart them " +
			"one at a time. This lowers throughput.",
	})
	return []target.Change{sync, {Nodes: 3, Steps: []target.Step{{
		Text: "In a cluster of three or more servers, give each stream that has fewer replicas three, " +
			"and wait until all are current.",
		Command: "nats stream edit STREAM --replicas 3",
	}}}}
}

// lacksSyncInterval reports whether a version is known to be older than 2.10. JetStream came
// in 2.2, so 2.0 stands for the image tag "2".
func lacksSyncInterval(version string) bool {
	return semver.Before(version, "2.10") && !semver.Before(version, "2.1")
}
