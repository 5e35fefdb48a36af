package assaytest_test

import (
	"testing"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/experiment"
)

// Test the reference broker under crashes and network partitions. Use your test's own t.
func ExampleRun() {
	var t *testing.T

	spec := experiment.Default()
	spec.Options = map[string]string{"replication": "sync", "copies": "2"}
	spec.Nemesis = []string{"kill", "partition"}
	assaytest.Run(t, spec)
}

// Use a custom catalog, and accept data loss that the configuration allows.
func ExampleWith() {
	var t *testing.T

	catalog := experiment.Standard()
	// catalog.Targets = append(catalog.Targets, mine.Target())
	spec := experiment.Default()
	spec.Nemesis = []string{"power:leader"}
	assaytest.Run(t, spec, assaytest.With(catalog), assaytest.AllowPermitted())
}
