package realtest

import (
	"slices"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target"
)

// RequireEarlyAcks declares a stronger guarantee than the options give, and requires that a run finds
// early acknowledgements and no other anomaly. It returns the measured copies.
func (s *System) RequireEarlyAcks(declared contract.Durability, options map[string]string) checker.Acknowledgements {
	s.t.Helper()
	stronger := *s.target
	stronger.Promise = func(c target.Config) (contract.Promise, error) {
		p, err := s.target.Promise(c)
		p.Acked = &declared
		return p, err
	}
	catalog, spec := s.catalog, s.Spec
	catalog.Targets = slices.Clone(catalog.Targets)
	catalog.Targets[slices.Index(catalog.Targets, s.target)] = &stronger
	spec.Options = options
	got := assaytest.Run(s.t, spec, assaytest.With(catalog), assaytest.ExpectInvalid()).Summary
	require.Len(s.t, got.Anomalies, 1)
	require.Equal(s.t, checker.EarlyAck, got.Anomalies[0].Class)
	require.Positive(s.t, got.Acknowledgements.Measured)
	return got.Acknowledgements
}
