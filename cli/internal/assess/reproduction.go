package assess

import (
	"maps"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/workloads/log"
)

// reproduction returns the experiment that injects a failure scenario, and its command.
func reproduction(c *experiment.Configured, scenario string) (*experiment.Spec, string) {
	s := c.Spec
	s.Options = maps.Clone(s.Options)
	groups := max(c.Guarantee().Groups, 1)
	fault, plan := c.Catalog().ScenarioFaultOrPlan(scenario, s.Nodes/groups)
	s.Nemesis, s.Plan, s.Clients = nil, experiment.PlanFile{File: plan}, 40
	if fault != "" { // many clients keep writes in flight
		s.Nemesis = []string{fault}
	} else {
		s.Time = 25 * time.Second
		if s.Workload == log.Name { // one partition, so that "the leader" is unambiguous
			s = s.With(target.Config{Options: map[string]string{log.OptPartitions: "1", log.OptTopics: "1"}})
		}
	}
	if scenario == contract.LeaderAlone {
		// Replicas leave the ISR only while the controllers have a majority without them, so use a
		// dedicated controller.
		dedicated := c.Resolved
		dedicated.Spec = s.With(target.Config{Options: map[string]string{"controllers": "1"}})
		if _, err := dedicated.Configure(); err == nil && c.EffectiveOptions()["controllers"] == "0" {
			s = dedicated.Spec
		}
		s = withMaxNodes(s, 3*groups)
	}
	return &s, strings.TrimSuffix(c.Catalog().Command(s), " --seed 0")
}

// withMaxNodes limits a spec's node count. If it removes nodes, it also lowers replica-count
// options to 3, the resulting size of a replication group.
func withMaxNodes(s experiment.Spec, nodes int) experiment.Spec {
	originalNodes := s.Nodes
	if originalNodes <= nodes {
		return s
	}
	s.Nodes = nodes
	replicaCountKey := regexp.MustCompile(`(?i)replicas$|replication.factor$|copies$|in-sync$`)
	for key, value := range s.Options {
		if n, _ := strconv.Atoi(value); n > 3 && n <= originalNodes && replicaCountKey.MatchString(key) {
			s = s.With(target.Config{Options: map[string]string{key: "3"}})
		}
	}
	return s
}
