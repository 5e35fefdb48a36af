package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness/env/linux"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/testing/dockertest"
)

// testEarlyAcksWithoutEventLogs requires that the disks alone prove an early acknowledgement, in real
// time. Delayed syncs make the mutants that only win a race independent of the machine's speed.
func testEarlyAcksWithoutEventLogs(t *testing.T, shared sharedBinary) {
	const (
		raft       = "--mode dledger"
		isr        = "--mode isr --set min.insync.replicas=2 --set flush.messages=1"
		replicated = "--set replication=sync --set copies=2"
		brief      = " --nemesis none --time 4s --rate 400 --clients 20"
		delayed    = " --plan delayed-syncs --time 16s --rate 400 --clients 20"
		readme     = raft + " --nemesis kill:leader,partition:leader --time 30s"
	)
	for _, c := range []struct{ env, id, flags string }{
		{"linux", "plain-never-syncs", raft + brief},
		{"linux", "plain-quorum-of-one", raft + brief},
		{"linux", "plain-acks-at-append", isr + brief},
		{"linux", "RF-13", raft + delayed},
		{"linux", "held-out-leader-awaits-previous-entry", raft + delayed},
		{"linux", "held-out-pull-reports-end-as-flushed", replicated + " --set flush=sync" + delayed},
		{"linux", "held-out-quorum-omits-leader-flush", replicated + " --set flush=leader" + delayed},
		{"docker", "plain-never-syncs", readme},
		{"docker", "plain-quorum-of-one", readme},
	} {
		t.Run(c.env+"/"+c.id, func(t *testing.T) {
			if c.env == "docker" {
				dockertest.RequireDocker(t)
			} else if err := linux.Available(t.Context()); err != nil && os.Getenv("CI") != "true" {
				t.Skipf("SKIPPED, NO MUTANT RAN IN NAMESPACES: %v", err)
			}
			require.True(t, shared.includes[c.id])
			assay := func(args ...string) (s judge.Summary) {
				cmd := exec.CommandContext(t.Context(), shared.binary, append(args, "--json")...)
				cmd.Env = append(os.Environ(), mutantEnvVar+"="+c.id)
				out, _ := cmd.Output() // the exit code is the verdict
				require.NoError(t, json.Unmarshal(out, &s))
				require.Empty(t, s.Error)
				return s
			}
			args := strings.Fields("run --set disk=ext4 --seed 1 --keep always " + c.flags)
			run := assay(append(args, "--env", c.env, "--store", t.TempDir())...).Run
			require.NoError(t, os.Remove(filepath.Join(run, histories.EventsFile)))
			s := assay("check", run)
			require.Equal(t, judge.ExitInvalid, s.Exit)
			require.Positive(t, s.Acknowledgements.Early)
		})
	}
}
