package experiment

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/kafka"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// faultAtTenSeconds returns the facts of a fault of n1. If inSync is set, the run's topic keeps a
// full ISR.
func faultAtTenSeconds(outage, inSync bool) contract.Facts {
	f := contract.Facts{Strikes: []contract.Strike{{From: 10e9, Until: 15e9, Nodes: []string{"n1"}}}}
	if outage {
		f.Damages = []contract.Damage{{Harm: histories.HarmDisk, Node: "n1", From: 10e9, Over: 15e9, Until: 16e9}}
	}
	f.Observations = make(map[int32][]histories.Observation)
	for at := int64(0); inSync && at < int64(time.Minute); at += int64(time.Second) {
		f.Observations[0] = append(f.Observations[0],
			histories.Observation{Asked: at, Answered: at, Leader: "n2", ISR: []string{"n2", "n3"}})
	}
	return f
}

func classifyLoss(rule contract.Rule, f contract.Facts) string {
	exemptions, _ := contract.Promise{Permitted: rule}.After(f)
	c := contract.Case{Group: contract.AnyGroup, Began: 9e9, Seen: 20e9, Ack: contract.AckAlone}
	if ok, _ := exemptions.Covers(checker.LostWrite, c); ok {
		return "allowed"
	}
	if ok, _ := exemptions.Unspecified().Covers(checker.LostWrite, c); ok {
		return "unspecified"
	}
	return "forbidden"
}

func TestEachInternalTopicIsCheckedByItsOwnSettings(t *testing.T) {
	const strong, single, unclean = "3 2 false", "1 1 false", "3 2 true"
	keys := []string{"replication.factor", "min.insync.replicas", "unclean.leader.election.enable"}
	catalog := Standard()
	catalog.Targets = append(catalog.Targets, kafka.Target())
	for name, c := range map[string]struct {
		offsets, state string
		facts          contract.Facts
		want           string
	}{
		"strong":                     {strong, strong, faultAtTenSeconds(true, false), "forbidden forbidden"},
		"weak offsets":               {unclean, strong, faultAtTenSeconds(false, false), "allowed forbidden"},
		"weak state":                 {strong, unclean, faultAtTenSeconds(false, false), "forbidden allowed"},
		"no unclean election seen":   {unclean, unclean, faultAtTenSeconds(false, true), "unspecified unspecified"},
		"one replica keeps its disk": {single, single, faultAtTenSeconds(false, false), "forbidden forbidden"},
		"one replica may lose it":    {single, single, faultAtTenSeconds(true, true), "unspecified unspecified"},
		"unread state":               {strong, "", faultAtTenSeconds(false, false), "forbidden unspecified"},
		"unread":                     {"", "", faultAtTenSeconds(false, false), "unspecified unspecified"},
		"unread, without a fault":    {"", "", contract.Facts{}, "forbidden forbidden"},
		"invalid values":             {"3 x false", strong, faultAtTenSeconds(false, false), "unspecified forbidden"},
	} {
		run := recorded.Of(histtest.New().History())
		run.Events.Settings = make(map[string]histories.EffectiveSetting)
		for topic, values := range map[string]string{offsetsTopic: c.offsets, transactionsTopic: c.state} {
			for i, value := range strings.Fields(values) {
				run.Events.Settings[topic+"/"+keys[i]] = histories.EffectiveSetting{Value: value, Source: histories.SourceRead}
			}
		}
		m := &harness.Manifest{Env: EnvExternal, Target: kafka.Name, Mode: "kraft", Nodes: 3, Workload: "txn"}
		m.Options = map[string]string{"acks": "1", "unclean.leader.election.enable": "true"} // of the run's topic
		in, err := catalog.rulesForRun(m, nil, run)
		require.NoError(t, err)
		require.Equal(t, c.want, classifyLoss(in.Promise.Offsets.Log, c.facts)+" "+classifyLoss(in.Promise.TxnLog, c.facts), name)

		listed := slices.Concat(catalog.Exemptions, kafka.Target().Exemptions)
		for _, p := range contract.All(in.Promise.Permitted, in.Promise.Offsets.Log, in.Promise.TxnLog)(c.facts) {
			declares := func(d contract.Definition) bool { return d.Name == p.Name && slices.Contains(d.Classes, p.Class) }
			require.True(t, slices.ContainsFunc(listed, declares), "%s: no definition of %+v", name, p)
		}
	}
}

func TestTxnWorkloadDeletesNoRecordsOfAnExistingCluster(t *testing.T) {
	p := Prepared{Configured: Configured{target: kafka.Target(), workloadDef: txnWorkload(), options: map[string]string{"trims": "true"}}}
	p.config.Mode = "kraft"
	require.NoError(t, p.makeWorkload())
	p.target = asExternalTarget(p.target)
	require.ErrorContains(t, p.makeWorkload(), `needs the "trim" operation`)
}
