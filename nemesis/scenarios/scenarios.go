// Package scenarios holds the named fault schedules from which --nemesis swarm builds its plans.
// Each YAML document is one scenario in the plan format of docs/plans.md.
//
// Swarm assigns scenarios to seeds by position. Adding, removing or reordering a scenario, or
// changing its weight, therefore changes the plans of most seeds. Renaming one does not. Swarm does not
// use the scenarios in the standalone directory.
//
// A time is relative only where the scenario waits for a timeout to expire. Races, restarts and
// operator commands have absolute times. A step that follows a wait includes the whole wait in its
// own time, so that the steps keep their order for all timeouts.
package scenarios

import (
	"embed"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/nemesis/planfile"
)

//go:embed *.yaml standalone/*.yaml
var files embed.FS

// ByFile returns swarm's scenarios of each file, in order. Callers must not modify them.
var ByFile = sync.OnceValue(func() (all [][]*planfile.File) { return parseFiles("*.yaml") })

var standaloneOnly = sync.OnceValue(func() []*planfile.File { return slices.Concat(parseFiles("standalone/*.yaml")...) })

func parseFiles(pattern string) (all [][]*planfile.File) {
	names, _ := fs.Glob(files, pattern) // only a bad pattern is an error
	for _, name := range names {
		b, _ := files.ReadFile(name) // an embedded file is always readable
		parsed, err := planfile.ParseAll(b)
		if err != nil { // the files are compiled in, and every test of this package parses them
			panic(fmt.Sprintf("scenarios in %s: %v", name, err))
		}
		all = append(all, parsed)
	}
	return all
}

// All returns all scenarios in order. Callers must not modify them.
func All() []*planfile.File { return append(slices.Concat(ByFile()...), standaloneOnly()...) }

// Names returns the names of all scenarios in order.
func Names() (names []string) {
	for _, s := range All() {
		names = append(names, s.Name)
	}
	return names
}

// Find returns the scenario with the given name, or nil.
func Find(name string) *planfile.File {
	if i := slices.Index(Names(), name); i >= 0 {
		return All()[i]
	}
	return nil
}

// warmUp is how long the load runs before a standalone scenario, so that the logs are not empty.
const warmUp = 3 * time.Second

// Standalone returns a plan that runs one scenario. As in swarm, the seed chooses the affected
// nodes, and the steps of a targeted scenario share that choice.
func Standalone(s *planfile.File, t harness.Timeouts, seed uint64) harness.Plan {
	plan, rng := s.Plan(t), rand.New(rand.NewPCG(seed, 0))
	plan.Seed = seed
	for i := range plan.Strikes {
		step := &plan.Strikes[i]
		step.At, step.Pick = step.At+warmUp, rng.Uint64()
		if s.Swarm.Targeted {
			step.Pick = plan.Strikes[0].Pick
		}
	}
	return plan
}
