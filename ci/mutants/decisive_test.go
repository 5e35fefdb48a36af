package main

import (
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
)

var decisiveSeeds = flag.Uint64("decisive-seeds", 3, "the number of seeds per mode for the decisive episodes on the unmodified broker")

// testDecisiveEpisodes checks that the list passes on correct code, and that an episode exposes a bug of its kind,
// both with and without event logs.
func testDecisiveEpisodes(t *testing.T, shared sharedBinary) {
	broker := func(t *testing.T, id string) *builtMutant {
		return &builtMutant{
			mutant: &mutant{ID: id}, dir: filepath.Join(t.TempDir(), id), binary: shared.binary, inSharedBinary: true, checkBlackBox: checkBlackBox,
		}
	}
	for _, mode := range []string{"master-slave", "master-slave --set failover=controller", "dledger", "isr"} {
		for seed := range *decisiveSeeds {
			t.Run(fmt.Sprint(mode, "/", seed+1), func(t *testing.T) {
				t.Parallel()
				o := broker(t, unmodifiedID).runSeed(t.Context(), strings.Fields("--nemesis swarm/decisive --mode "+mode), seed+1)
				passes := []int{judge.ExitValid, judge.ExitPermitted}
				require.Contains(t, passes, o.Exit, "%+v", o)
				require.Contains(t, passes, o.BlackBox.Exit, "%+v", o.BlackBox)
			})
		}
	}
	for id, flags := range map[string]string{
		"held-out-leader-awaits-previous-entry": "--mode dledger --nemesis swarm/lone-follower,swarm/lone-leader,swarm/crash-all",
		"plain-never-syncs":                     "--mode dledger --nemesis swarm/crash-all",
		"plain-quorum-of-one":                   "--mode dledger --nemesis swarm/deposed-leader",
	} {
		t.Run(id, func(t *testing.T) {
			t.Parallel()
			b := broker(t, id)
			require.True(t, slices.ContainsFunc([]uint64{1, 2, 3, 4}, func(seed uint64) bool {
				isInvalid, err := b.runSeed(t.Context(), strings.Fields(flags), seed).isInvalidAsBlackBox()
				require.NoError(t, err)
				return isInvalid
			}))
		})
	}
}
