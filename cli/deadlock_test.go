package cli

import (
	"context"
	"encoding/json"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/testing/trials"
)

// deadlockTestEnv makes the simulations of this test binary deadlock; see TestMain.
const deadlockTestEnv = "ASSAY_TEST_FROZEN"

// deadlockHandler blocks on a mutex forever. synctest does not consider that durably blocked, so
// virtual time stops advancing.
func deadlockHandler(context.Context, json.RawMessage, func(json.RawMessage)) (json.RawMessage, error) {
	var mu sync.Mutex
	mu.Lock()
	mu.Lock()
	return nil, nil
}

// A simulation whose virtual time is stuck is aborted after 10 s. The result is a harness error,
// with all goroutine stacks on standard error.
func TestDeadlockedSimulationIsAborted(t *testing.T) {
	trials.Integration(t, "waits for a real timeout")
	t.Chdir(t.TempDir())
	t.Setenv(deadlockTestEnv, "1")
	r := runCLI(t, "run", "--nemesis", "none", "--time", "3s", "--seed", "1", "--json")
	require.Equal(t, judge.ExitError, r.code, r.stderr)
	var s judge.Summary
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &s))
	require.Equal(t, judge.ExitError, s.Exit)
	require.Contains(t, s.Error, "virtual time has been stuck")
	require.Contains(t, r.stderr, "cli.deadlockHandler(", "the blocked goroutine's stack must be printed")
}
