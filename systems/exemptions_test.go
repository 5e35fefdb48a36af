package systems_test

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/systems"
)

func allExemptions() []contract.Definition {
	catalog := systems.Catalog()
	all := catalog.Exemptions
	for _, system := range catalog.Targets {
		all = append(all, system.Exemptions...)
	}
	return all
}

func TestExemptionsAreComplete(t *testing.T) {
	seen := make(map[string]bool)
	for _, d := range allExemptions() {
		require.Regexp(t, `^[a-z-]+/[a-z0-9-]+$`, d.Name)
		require.False(t, seen[d.Name], "%s is declared twice", d.Name)
		seen[d.Name] = true
		require.NotEmpty(t, d.Classes, d.Name)
		require.NotContains(t, []string{d.Condition, d.Reason, d.Source}, "", d.Name)
	}
}

// Every listed exemption must be granted too, which shows that the samples reach every rule.
func TestGuaranteesGrantExactlyTheirExemptions(t *testing.T) {
	for _, system := range allTargets(t) {
		listed := make(map[string]contract.Definition)
		for _, d := range system.Exemptions {
			listed[d.Name] = d
		}
		unused := maps.Clone(listed)
		for _, guarantee := range sampleGuarantees(t, system) {
			rng := rand.New(rand.NewPCG(1, 1))
			for range 60 {
				for _, p := range grantedExemptions(&guarantee, sampleFacts(rng)) {
					d := listed[p.Name]
					if !slices.Contains(d.Classes, p.Class) || p.Source != d.Source || p.Reason != d.Reason || d.Unspecified && !p.Doubtful {
						t.Fatalf("%s grants %+v, but declares %+v", system.Name, p, d)
					}
					delete(unused, p.Name)
				}
			}
		}
		assert.Empty(t, slices.Sorted(maps.Keys(unused)), "never granted")
	}
}

// This test ignores lost-write exemptions with the UnflushedData mechanism, because the checker
// compares those with the dropped bytes.
func TestPowerLossThatDropsNothingAllowsNoMoreThanACrash(t *testing.T) {
	members := []string{"n1", "n2", "n3"}
	for _, system := range allTargets(t) {
		allowsMore := false
		for _, guarantee := range sampleGuarantees(t, system) {
			for _, nodes := range [][]string{members[:1], members} {
				exemptionsAfter := func(impact histories.Harm, files ...histories.DroppedFile) []contract.Permit {
					f := contract.Facts{Members: map[int][]string{0: members}, Operated: true}
					addFault(&f, contract.Strike{From: 10e9, Until: 12e9, Nodes: nodes}, impact)
					for i := range f.Damages {
						f.Damages[i].Dropped = &histories.Dropped{Nodes: nodes, Files: files}
					}
					return slices.DeleteFunc(grantedExemptions(&guarantee, f), func(p contract.Permit) bool {
						return p.Class == checker.LostWrite && p.Mechanism == contract.UnflushedData
					})
				}
				crash := exemptionsAfter(histories.HarmNone)
				for _, p := range exemptionsAfter(histories.HarmUnsynced) {
					same := func(o contract.Permit) bool { return o.Name == p.Name && o.Class == p.Class }
					require.True(t, slices.ContainsFunc(crash, same), "%s allows %s", p.Name, p.Class)
				}
				allowsMore = allowsMore || len(exemptionsAfter(histories.HarmUnsynced, histories.DroppedFile{Node: "n1", Bytes: 1})) > len(crash)
			}
		}
		require.Equal(t, system.Name != "kafka", allowsMore, "%s, after a power loss that drops data", system.Name)
	}
}

// allTargets returns the built-in targets and one that is defined by a target file.
func allTargets(t *testing.T) []*target.Target {
	t.Helper()
	catalog := systems.Catalog()
	file, err := catalog.ParseTarget(target.UserFile{Path: "broker.yaml", Text: []byte(withDatabase)}, false)
	require.NoError(t, err)
	return append(catalog.Targets, file)
}

func grantedExemptions(p *contract.Promise, f contract.Facts) (all []contract.Permit) {
	for _, rule := range []contract.Rule{p.Permitted, p.Transactional, p.TxnLog, p.Offsets.Log} {
		if rule != nil {
			all = append(all, rule(f)...)
		}
	}
	return all
}

func sampleGuarantees(t *testing.T, system *target.Target) (all []contract.Promise) {
	t.Helper()
	for _, c := range sampleConfigurations(t, system) {
		all = append(all, c.guarantee)
	}
	return all
}

type configuration struct {
	name      string
	nodes     int
	guarantee contract.Promise
}

// sampleConfigurations returns each mode with its defaults, with its safest settings, and with each
// of the settings that exemptions depend on.
func sampleConfigurations(t *testing.T, system *target.Target) (all []configuration) {
	t.Helper()
	add := func(c target.Config, settings string) (err error) {
		if c.Options, err = system.Effective(c); err != nil {
			return err
		}
		guarantee, err := system.Promise(c)
		require.NoError(t, err)
		all = append(all, configuration{strings.Join([]string{system.Name, c.Mode, settings}, " "), c.Nodes, guarantee})
		return nil
	}
	settings := map[string][]string{
		"reference": {
			"replication=sync copies=3 acks=1 idempotence=false retries=3", "replication=sync on-timeout=degrade",
			"replication=sync on-timeout=refuse visible=appended", "acks=1 idempotence=false retries=3", "idempotence=false retries=3",
			"flush=async read=local", "offsets=side", "controllers=3 unclean.leader.election.enable=true",
		},
		"kafka":       {"acks=1 retries=3", "acks=ladder", "min.insync.replicas=2", "unclean.leader.election.enable=true"},
		"nats":        {"single-node", "sync_interval=always"},
		"etcd":        {"unsafe-no-fsync=true"},
		"redis":       {"appendonly=no", "appendonly=yes waitaof=1", "appendonly=yes appendfsync=no"},
		"rocketmq":    {"enableElectUncleanMaster=true", "allAckInSyncStateSet=false", "allAckInSyncStateSet=false inSyncReplicas=3"},
		"broker.yaml": {"guarantee=async-cached", "guarantee=majority-cached", "guarantee=all-cached", "guarantee=auxiliary-cached"},
	}
	for _, set := range append(settings[system.Name], "") {
		var rejections []error
		for _, mode := range system.Modes {
			c := target.Config{Mode: mode.Name, Nodes: 3, Options: make(map[string]string)}
			if system.Name == "reference" && mode.Name != "dledger" { // the safest settings below are the durable ones
				c.Options["preset"] = "vendor"
			}
			for option := range strings.FieldsSeq(set) {
				if option == "single-node" {
					c.Nodes = 1
					continue
				}
				key, value, _ := strings.Cut(option, "=")
				c.Options[key] = value
			}
			if err := add(c, set); err != nil {
				rejections = append(rejections, err)
			}
		}
		assert.Less(t, len(rejections), len(system.Modes), "no mode accepts %s: %v", set, rejections)
	}
	if system.Name == "broker.yaml" { // a file states its guarantee, and has no safer settings
		return all
	}
	catalog := systems.Catalog()
	for _, mode := range system.Modes {
		s, err := catalog.ResolveOffline(experiment.Spec{Target: system.Name, Mode: mode.Name})
		require.NoError(t, err)
		s, _, err = s.Safest()
		require.NoError(t, err)
		require.NoError(t, add(target.Config{Mode: mode.Name, Nodes: s.Nodes, Options: s.Options}, "with its safest settings"))
	}
	return all
}

// sampleFacts returns up to three overlapping faults, some with a promotion or an offline partition.
func sampleFacts(rng *rand.Rand) contract.Facts {
	impacts := []histories.Harm{histories.HarmNone, histories.HarmUnsynced, histories.HarmDisk, histories.HarmBits, histories.HarmWrites}
	affected := [][]string{{"n1"}, {"n1"}, {"n2"}, {"n1", "n2", "n3"}, {"n4", "n5"}, {"db"}}
	f := contract.Facts{Members: map[int][]string{0: {"n1", "n2", "n3"}}, Operated: true}
	for i := range 1 + rng.Int64N(3) {
		impact, from := impacts[rng.IntN(len(impacts))], (10+i)*1e9
		s := contract.Strike{From: from, Until: from + 12e9, Nodes: affected[rng.IntN(len(affected))], Clean: impact == histories.HarmNone}
		addFault(&f, s, impact)
		if rng.IntN(3) == 0 {
			f.Promotions = append(f.Promotions, contract.Promotion{
				Leader: "n2", Epoch: 9 - i, Forced: true, Moved: true, From: from, Done: from + 1e9,
			})
		}
	}
	if len(f.Strikes) == 3 {
		f.FailedSteps = []string{"n2"}
		f.Observations = map[int32][]histories.Observation{0: {
			{Asked: 9e9, Answered: 9e9, Epoch: new(int64(0)), Leader: "n1", ISR: []string{"n1"}},
			{Asked: 15e9, Answered: 15e9, Epoch: new(int64(1)), Leaderless: true},
		}}
	}
	return f
}

// addFault records a fault in a cluster that n1 leads.
func addFault(f *contract.Facts, s contract.Strike, impact histories.Harm) {
	s.Led = slices.Contains(s.Nodes, "n1")
	f.Strikes = append(f.Strikes, s)
	if impact == histories.HarmNone {
		return
	}
	for _, n := range s.Nodes {
		f.Damages = append(f.Damages, contract.Damage{
			Harm: impact, Node: n, Led: n == "n1", From: s.From, Over: s.Until, Until: s.Until + 1e9, Flushed: map[int32]int64{0: 0},
		})
	}
}
