// Package table measures data loss and availability in Kafka, RocketMQ and the reference broker. A
// row is one acknowledgement level under one fault. It runs on a real system and on the replication
// mode that models it, and the two results must agree.
//
// Predictions compares the same measurements with what `assay contract` predicts. The package has no
// expected outcomes of its own. Package matrix checks guarantees, and experiment checks histories.
package table

import (
	"cmp"
	"crypto/sha256"
	_ "embed" // for table.yaml
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/reference"
	"github.com/assay-project/assay/internal/files/yamlfile"
	"github.com/assay-project/assay/internal/output/usage"
)

//go:embed table.yaml
var tableYAML []byte

// bilingualText holds the English and the Chinese version of a text.
type bilingualText [2]string

// tableFile is the schema of table.yaml. Its field names, and those of the types below, are the
// YAML keys.
type tableFile struct {
	Set           map[string]string // options for every run
	Rate, Clients int
	Faults        []faultScenario
	Pairs         []systemPair
	Limits        []knownDifference
}

// faultScenario is a sequence of fault injections (Strikes), with a description (What).
type faultScenario struct {
	ID      string
	What    bilingualText
	Tries   int // seeds to try for a loss that no plan can force; 0 means 1
	Rate    int // operations per second; 0 means the file's rate
	Strikes []injection
	Copies  bool // the row measures the copies of acknowledged messages, and not availability
}

type injection struct {
	Fault string
	Nodes []harness.NodeID
	At    time.Duration // delay after the previous injection
	For   time.Duration // duration; 0 means systemPair.Hold
	// Pick seeds the injection's random choices.
	Pick uint64
}

// systemPair is a real system and the reference broker mode that models it.
type systemPair struct {
	ID              string
	What            bilingualText
	Nodes           int
	Hold            time.Duration // default fault duration, long enough for a failover
	Real, Reference systemConfig
	Levels          []ackLevel
	Strikes         map[string][]injection // overrides a scenario's injections, by scenario ID
}

type systemConfig struct {
	Target string // "": the reference broker
	Mode   string
	Set    map[string]string
}

// ackLevel holds each system's options for one acknowledgement level.
type ackLevel struct {
	ID              string
	Real, Reference map[string]string
}

// knownDifference documents how the reference broker differs from the real system in some rows. It
// exempts only the outcomes in Real. If Real is empty, it is a remark on cells that agree.
type knownDifference struct {
	Rows []string
	Real []string // the real system's differing outcomes: see Cell.outcomes and outcomeInvalid
	Why  bilingualText
}

// rowSpec defines a row: one acknowledgement level of a system pair under one fault scenario.
type rowSpec struct {
	id    string
	file  *tableFile
	pair  *systemPair
	level *ackLevel
	fault *faultScenario
}

// parseRows parses a file in the format of table.yaml, and returns all its rows.
func parseRows(b []byte) ([]rowSpec, error) {
	f, err := yamlfile.Decode[*tableFile](string(b))
	if err != nil {
		return nil, fmt.Errorf("the table: %w", err)
	}
	var rows []rowSpec
	for p := range f.Pairs {
		for l := range f.Pairs[p].Levels {
			for i := range f.Faults {
				r := rowSpec{file: f, pair: &f.Pairs[p], level: &f.Pairs[p].Levels[l], fault: &f.Faults[i]}
				r.id = r.pair.ID + "-" + r.level.ID + "-" + r.fault.ID
				rows = append(rows, r)
			}
		}
	}
	for _, l := range f.Limits {
		if slices.Contains(l.Why[:], "") {
			return nil, fmt.Errorf("the table: the limit of %v has no reason", l.Rows)
		}
		for _, id := range l.Rows {
			if !slices.ContainsFunc(rows, func(r rowSpec) bool { return r.id == id }) {
				return nil, fmt.Errorf("the table: a limit names the unknown row %q", id)
			}
		}
	}
	return rows, nil
}

// Choice selects the cells of the table to measure. A cell is the result of one system in one row.
type Choice struct {
	Targets []string     // as NAME or NAME@VERSION
	Env     string       // the reference broker's environment; real systems always use linux
	Rows    string       // a pattern of ids, such as isr-*; "": all
	Shard   series.Shard // of the matching rows
}

// selectRows returns the rows in which one of the targets has a cell.
func (c *Choice) selectRows(all []rowSpec) ([]rowSpec, error) {
	var known, seen []string
	for i := range all {
		known = append(known, all[i].pair.Real.Target)
	}
	known = append(slices.Compact(known), reference.Name)
	for _, t := range c.Targets {
		name, _, _ := strings.Cut(t, "@")
		if !slices.Contains(known, name) {
			return nil, usage.BadName(name, known, "the table has no target %q", name)
		}
		if slices.Contains(seen, name) {
			return nil, fmt.Errorf("--target names %s twice (want one version of it)", name)
		}
		seen = append(seen, name)
	}
	var rows []rowSpec
	for _, r := range all {
		ok, err := path.Match(cmp.Or(c.Rows, "*"), r.id)
		if err != nil {
			return nil, fmt.Errorf("--rows %q: %w", c.Rows, err)
		}
		// If a real system is selected, the reference broker runs only that system's rows.
		if ok && (slices.Contains(seen, r.pair.Real.Target) || slices.Equal(seen, []string{reference.Name})) {
			rows = append(rows, r)
		}
	}
	if len(rows) == 0 {
		return nil, fmt.Errorf("no row of these targets matches %q (want an id or a pattern, such as isr-alone-split or ms-*)", c.Rows)
	}
	return series.Select(c.Shard, rows), nil
}

// specs returns the experiments for a row's cells, with the real system's first.
func (c *Choice) specs(r *rowSpec) []experiment.Spec {
	var all []experiment.Spec
	add := func(s *systemConfig, level map[string]string, env string) {
		for _, t := range c.Targets {
			if name, _, _ := strings.Cut(t, "@"); name == cmp.Or(s.Target, reference.Name) {
				spec := r.spec(s, level)
				spec.Target, spec.Env = t, env
				if spec.Plan.Plan == nil && env == experiment.EnvSim {
					spec.Time /= 10 // a simulation needs no warm-up
				}
				all = append(all, spec)
			}
		}
	}
	add(&r.pair.Real, r.level.Real, experiment.EnvLinux)
	add(&r.pair.Reference, r.level.Reference, c.Env)
	return all
}

// healSlack is how long the workload continues after the planned heal, because injections into real
// systems run late.
const healSlack = 4 * time.Second

// A row without injections measures throughput with this closed-loop load.
const (
	throughputClients = 4
	throughputTime    = 20 * time.Second
	throughputRate    = 100_000 // effectively unlimited
)

func (r *rowSpec) spec(sys *systemConfig, level map[string]string) experiment.Spec {
	s := experiment.Default()
	s.Mode, s.Nodes, s.Clients, s.Keep = sys.Mode, r.pair.Nodes, r.file.Clients, experiment.KeepAlways
	s.Rate = cmp.Or(r.fault.Rate, r.file.Rate)
	s.Pinned, s.Options = []string{"env", "nodes"}, make(map[string]string)
	for _, set := range []map[string]string{r.file.Set, sys.Set, level} {
		maps.Copy(s.Options, set)
	}
	injections, overridden := r.pair.Strikes[r.fault.ID]
	if !overridden {
		injections = r.fault.Strikes
	}
	if len(injections) == 0 {
		s.Clients, s.Time, s.Rate, s.Options["loop"] = throughputClients, throughputTime, throughputRate, "closed"
		s.Nemesis = []string{"none"}
		return s
	}
	s.Plan.Plan, s.Time = new(harness.Plan), 0
	var at time.Duration
	for i, inj := range injections {
		inj.For, at = cmp.Or(inj.For, r.pair.Hold), at+inj.At
		s.Plan.Plan.Strikes = append(s.Plan.Plan.Strikes, harness.Strike{
			ID: i + 1, After: i, Fault: inj.Fault, Nodes: inj.Nodes, At: inj.At, For: inj.For, Pick: inj.Pick,
		})
		s.Time = max(s.Time, at+inj.For+healSlack)
	}
	return s
}

// setupHash hashes an experiment's options and plan. It detects stored cells that were measured
// with an older definition of their row.
func setupHash(s *experiment.Spec) string {
	b := fmt.Appendln(nil, s.Mode, s.Options, s.Nodes, s.Time, s.Rate, s.Clients)
	for _, inj := range cmp.Or(s.Plan.Plan, new(harness.Plan)).Strikes {
		b = fmt.Appendln(b, inj.Fault, inj.Nodes, inj.At, inj.For, inj.Pick)
	}
	return fmt.Sprintf("%.4x", sha256.Sum256(b))
}
