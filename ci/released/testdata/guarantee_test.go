package shardlog_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"example.com/guide/shardlog"
	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/target"
)

// TestReleasedGuarantees uses only the API of release 5d45ace9, and expects its verdicts. Do not
// adapt it to later versions. The run loses unflushed messages in a power loss.
func TestReleasedGuarantees(t *testing.T) {
	s := spec("power")
	s.Options, s.Keep, s.Store = map[string]string{"sync": "false"}, experiment.KeepAlways, t.TempDir()
	run := assaytest.Run(t, s, assaytest.With(catalog(shardlog.Target())), assaytest.AllowPermitted()).Summary.Run

	damaged := func(s contract.Storage) contract.Rule {
		return func(f contract.Facts) []contract.Permit {
			return contract.Permits(checker.LostWrite, "data was destroyed", f.DamageSpans(s.Destroys))
		}
	}
	literal := func(until int64) contract.Rule {
		return func(contract.Facts) []contract.Permit {
			return []contract.Permit{{
				Class: checker.LostWrite, Group: contract.AnyGroup, Until: until, UpTo: contract.AckFull, Reason: "warming up",
			}}
		}
	}
	permissions := func(f contract.Facts) (all []contract.Permission) {
		for _, span := range f.DamageSpans(contract.Cached.Destroys) {
			all = append(all, contract.Permission{Span: span, Class: checker.LostWrite, UpTo: contract.AckFull, Reason: "cached"})
		}
		return all
	}
	cached := damaged(contract.Cached)
	for name, c := range map[string]struct {
		promise contract.Promise
		exit    int
	}{
		"spans":           {contract.Promise{Permitted: cached}, judge.ExitPermitted},
		"other damage":    {contract.Promise{Permitted: damaged(contract.Flushed)}, judge.ExitInvalid},
		"mechanism":       {contract.Promise{Permitted: cached.Through(contract.UnflushedData)}, judge.ExitPermitted},
		"doubtful":        {contract.Promise{Permitted: contract.Doubtful(cached)}, judge.ExitUnknown},
		"literal":         {contract.Promise{Permitted: literal(3600e9)}, judge.ExitPermitted},
		"expired literal": {contract.Promise{Permitted: literal(1)}, judge.ExitInvalid},
		"anytime":         {contract.Promise{Permitted: contract.Anytime("a cache", checker.LostWrite)}, judge.ExitPermitted},
		"other class":     {contract.Promise{Permitted: contract.Anytime("no checksums", checker.Phantom)}, judge.ExitInvalid},
		"permissions":     {contract.Promise{Permits: permissions}, judge.ExitPermitted},
	} {
		t.Run(name, func(t *testing.T) {
			system := shardlog.Target()
			system.Promise = func(target.Config) (contract.Promise, error) { return c.promise, nil }
			res, err := catalog(system).Judge(t.Context(), run, experiment.JudgeOptions{})
			require.NoError(t, err)
			require.Equal(t, c.exit, res.Summary.Exit)
		})
	}
}
