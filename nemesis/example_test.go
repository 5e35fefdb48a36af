package nemesis_test

import (
	"context"
	"fmt"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
)

// napFault is a custom fault that kills nodes. The embedded Victims provides its name, and selects
// nodes with the requested role.
type napFault struct{ nemesis.Victims }

// Supports checks for the required capability before the run.
func (f napFault) Supports(c harness.Cluster) error {
	if _, ok := harness.Can[harness.Killer](c); !ok {
		return nemesis.Unsupported(f.Spec, "kill a process")
	}
	return f.Victims.Supports(c)
}

// Inject kills the nodes concurrently. The returned Undo restarts them and reports the effect.
func (f napFault) Inject(ctx context.Context, s harness.Stage, _ harness.Strike, nodes []harness.NodeID) (harness.Undo, error) {
	k, ok := harness.Can[harness.Killer](s.Cluster)
	if !ok {
		return nil, nemesis.Unsupported(f.Spec, "kill a process")
	}
	effect, err := nemesis.Each(nodes, func(n harness.NodeID) (harness.Effect, error) { return k.Kill(ctx, n) })
	return func(ctx context.Context) (harness.Effect, error) {
		startFailures, err := nemesis.Boot(ctx, s.Cluster, nodes)
		if startFailures != "" {
			effect.Text += "; " + startFailures
		}
		return effect, err
	}, err
}

// To add a custom fault, define a Kind and pass it to NewSet.
func ExampleNewSet() {
	kind := nemesis.Kind{
		Info:  nemesis.Info{Name: "nap", Kind: nemesis.Lasting, Roles: nemesis.Roles(), Doc: "kill, and start again some seconds later"},
		Harm:  histories.HarmNone, // unflushed writes survive in the page cache
		Downs: true,
		Build: func(s nemesis.Spec, n *nemesis.Nodes) harness.Fault {
			return napFault{nemesis.Victims{Spec: s, Nodes: n}}
		},
	}
	set, err := nemesis.NewSet(append(nemesis.Builtin(), kind)...)
	if err != nil {
		fmt.Println(err)
		return
	}
	plan, err := set.MakePlan(nemesis.PlanConfig{
		Seed: 7, Faults: []string{"nap:minority", "promote"}, Time: 30 * time.Second, Interval: 10 * time.Second,
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, s := range plan.Strikes {
		fmt.Println(s.Fault)
	}
	// Output:
	// nap:minority
	// promote
	// nap:minority
	// promote
	// nap:minority
	// promote
}

// Parse reads a fault in the command-line syntax, and explains any error.
func ExampleSet_Parse() {
	set, err := nemesis.NewSet(nemesis.Builtin()...)
	if err != nil {
		fmt.Println(err)
		return
	}
	_, err = set.Parse("kill:king")
	fmt.Println(err)
	// Output:
	// fault "kill:king": unknown role "king" of kill (want one, leader, follower, minority, majority, all, isr, out-of-isr, controller, helper, everything, coordinator or txn-coordinator)
}
