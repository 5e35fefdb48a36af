// Package assaytest forwards to the top-level assaytest package, for tests that use the old import
// path.
//
// Deprecated: Import github.com/assay-project/assay/assaytest.
package assaytest

import (
	"testing"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/experiment"
)

// StoreEnv is assaytest.StoreEnv.
const StoreEnv = assaytest.StoreEnv

// Option is assaytest.Option.
type Option = assaytest.Option

// AllowPermitted is assaytest.AllowPermitted.
func AllowPermitted() Option { return assaytest.AllowPermitted() }

// Run is assaytest.Run.
func Run(t *testing.T, spec experiment.Spec, opts ...Option) *experiment.Result {
	t.Helper()
	return assaytest.Run(t, spec, opts...)
}
