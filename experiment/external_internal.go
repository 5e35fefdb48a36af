package experiment

// This file determines what the internal topics of an existing cluster may lose.

import (
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

const (
	offsetsTopic      = "__consumer_offsets"
	transactionsTopic = "__transaction_state"
)

// internalLosses returns the rule for an internal topic, from the settings that the run recorded.
func internalLosses(t *target.Target, m *harness.Manifest, events *histories.Events, topic string) contract.Rule {
	options, read := maps.Collect(maps.All(m.Options)), false
	for name, s := range events.Settings {
		if key, ok := strings.CutPrefix(name, topic+"/"); ok {
			options[key], read = s.Value, true
		}
	}
	if !read {
		return unknownReplication(topic)
	}
	promise, err := t.Promise(target.Config{Mode: m.Mode, Nodes: m.Nodes, Options: options})
	if err != nil || promise.Offsets.Log == nil {
		return unknownReplication(topic)
	}
	rule := unproven(promise.Offsets.Log)
	return func(f contract.Facts) []contract.Permit {
		// Only the run's topic is sampled. If a fault spared all of it, a loss in another topic is
		// neither shown nor ruled out.
		all := slices.DeleteFunc(rule(f), func(p contract.Permit) bool { return p.Doubtful || sparesAll(&p, f.Observations) })
		f.Observations = nil
		all = append(all, contract.Doubtful(rule)(f)...)
		for i := range all {
			all[i].Reason = "in " + topic + ", " + all[i].Reason
		}
		return all
	}
}

func sparesAll(p *contract.Permit, sampled map[int32][]histories.Observation) bool {
	for part := range sampled {
		if !p.Spares(part) {
			return false
		}
	}
	return len(sampled) > 0
}

// unknownReplication leaves it unspecified whether an internal topic loses entries around a fault.
func unknownReplication(topic string) contract.Rule {
	reason := "the replication settings of " + topic + " are unknown " +
		"(reading them needs the Describe and DescribeConfigs ACLs, and all replicas up)"
	return contract.Doubtful(func(f contract.Facts) []contract.Permit {
		spans := append(f.StrikeSpans(), f.DamageSpans(func(*contract.Damage) bool { return true })...)
		return contract.Permits(checker.LostWrite, reason, spans)
	})
}
