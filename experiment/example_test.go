package experiment_test

import (
	"context"
	"fmt"

	"github.com/assay-project/assay/experiment"
)

// A spec holds all the settings of `assay run`. Invalid settings are rejected before anything
// starts.
func ExampleCatalog_Validate() {
	spec := experiment.Default()
	spec.Options = map[string]string{"replication": "sync", "copies": "2"}
	spec.Nemesis = []string{"kill:leader", "partition"}
	fmt.Println(experiment.Standard().Validate(spec))

	spec.Env = "moon"
	fmt.Println(experiment.Standard().Validate(spec))
	// Output:
	// <nil>
	// unknown environment "moon" (want sim, docker, local, linux or external)
}

// Judge checks a recorded history, as `assay check` does. A history without a manifest has no
// exemptions, so every anomaly is a violation.
func ExampleCatalog_Judge() {
	res, err := experiment.Standard().Judge(context.Background(), "../histories/corpus/bad/unseen.jsonl", experiment.JudgeOptions{})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(res.Summary.Exit, res.Summary.Verdict)
	for _, a := range res.Summary.Anomalies {
		fmt.Println(a.Count, a.Class)
	}
	// Output:
	// 3 invalid
	// 1 unseen
	// 1 nonlinearizable
}

// To extend a catalog, append components to its lists. docs/go-target.md leads to complete
// examples.
func ExampleCatalog() {
	catalog := experiment.Standard()
	catalog.Workloads = append(catalog.Workloads, experiment.Workload{Name: "register", Doc: "my own"})
	all := catalog.WorkloadEntries()
	fmt.Println(all[0].Name, all[len(all)-1].Name)
	// Output:
	// log register
}

// Run runs an experiment and checks it. A simulation runs in a child process of the program, so
// main must begin with sim.ChildMain(catalog.SimHandlers()). cli.Main does that.
func ExampleCatalog_Run() {
	spec := experiment.Default()
	spec.Seed, spec.Nemesis = 7, []string{"kill"}
	res, err := experiment.Standard().Run(context.Background(), spec, experiment.Hooks{})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(res.Summary.Verdict, res.Why())
}
