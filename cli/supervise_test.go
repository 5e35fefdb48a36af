package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
)

// supervisedTestEnv makes this test binary act as a supervised child; see TestMain.
const supervisedTestEnv = "ASSAY_TEST_CHILD"

// runAsSupervisedChild is the main function of TestSupervisor's child process.
func runAsSupervisedChild(behavior string) {
	a := &app{catalog: experiment.Standard(), stderr: os.Stderr}
	a.connectToSupervisor()
	switch behavior {
	case "panic":
		_ = a.notifySupervisor("4711\n")
		go func() { panic("in a goroutine without recovery") }()
		select {}
	case "exit 4":
		a.exit(4)
	case "exit 2 without marker":
		os.Exit(2)
	}
}

func TestSupervisor(t *testing.T) {
	for _, c := range []struct {
		behavior string
		code     int
		cleaned  bool
		seed     uint64 // 0 if the child did not report a seed
	}{
		{"exit 4", 4, false, 0},
		{"panic", 1, true, 4711},
		{"exit 2 without marker", 1, true, 0},
	} {
		t.Run(c.behavior, func(t *testing.T) {
			var out, errOut bytes.Buffer
			a := &app{catalog: experiment.Standard(), stdout: &out, stderr: &errOut}
			self, err := os.Executable()
			require.NoError(t, err)
			child := exec.Command(self, "run", "--env", "docker", "--set", "flush=sync", "--json")
			child.Env = append(os.Environ(), supervisedTestEnv+"="+c.behavior)
			cleaned := false
			code := a.supervise(child, func(context.Context) error { cleaned = true; return nil })
			require.Equal(t, c.code, code, "%s", errOut.String())
			require.Equal(t, c.cleaned, cleaned)
			if c.cleaned {
				var s judge.Summary
				require.NoError(t, json.Unmarshal(out.Bytes(), &s))
				require.Equal(t, 1, s.Exit)
				require.Equal(t, "docker", s.Env)
				require.Equal(t, map[string]string{"flush": "sync"}, s.Set)
				require.Equal(t, c.seed, s.Seed)
				require.Contains(t, errOut.String(), "the run ended early")
			}
		})
	}
}

func TestNeedsSupervisor(t *testing.T) {
	a := &app{catalog: experiment.Standard()}
	for args, want := range map[string]bool{
		"run --env docker": true, "run --env=docker": true, "compare --env docker": true, "hunt --env linux": true,
		"replay RUN": true, "shrink RUN": true, "matrix": true, "service -- x": true, "findings run x": true, "bisect": true,
		"fixed -- --env linux": false, // each of its runs is a command with its own supervisor
		"run --env sim":        false, "run": false, "list faults --env docker": false, "node": false, "check RUN": false, "": false, "bogus": false,
	} {
		require.Equal(t, want, a.needsSupervisor(strings.Fields(args)), args)
	}
	a.supervisor = os.Stdout
	require.False(t, a.needsSupervisor([]string{"replay", "RUN"}))
}
