package experiment

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// bugEnvVar is the environment variable that selects the bug in a simulation's child process.
const bugEnvVar = "ASSAY_TEST_BUG"

// bugs returns the injectable bugs by name. Each function runs just before a node starts. The
// "harness" bug panics on a timer goroutine, which belongs to no node.
func bugs() map[string]func() {
	return map[string]func(){
		"start": func() { panic("injected bug") },
		"later": func() {
			go func() {
				<-time.After(2 * time.Second)
				panic("injected bug")
			}()
		},
		"stop":    func() {}, // see hangingNode
		"blame":   func() {}, // see falseDiskFailureNode
		"harness": func() { time.AfterFunc(2*time.Second, func() { panic("outside any node goroutine") }) },
	}
}

// hangingNode is a node whose Stop never returns.
type hangingNode struct{ target.Node }

func (n hangingNode) Stop(ctx context.Context) error {
	var never sync.WaitGroup
	never.Add(1)
	defer never.Wait()
	return n.Node.Stop(ctx)
}

// falseDiskFailureNode is a node that reports a failure of an intact disk.
type falseDiskFailureNode struct {
	target.Node
	failed chan struct{}
}

func (n falseDiskFailureNode) Failed() <-chan struct{} { return n.failed }
func (falseDiskFailureNode) Failure() string           { return "injected bug" }
func (falseDiskFailureNode) Cause() histories.Cause    { return histories.CauseDisk }

// catalogWithBug returns the standard catalog with the named bug in node n2. An unknown name adds
// no bug.
func catalogWithBug(name string) Catalog {
	c, bug := Standard(), bugs()[name]
	if bug == nil {
		return c
	}
	changed := *c.Targets[0]
	build := changed.New
	changed.New = func(cfg target.Config, at target.Place) (*target.System, error) {
		s, err := build(cfg, at)
		if err != nil {
			return nil, err
		}
		start := s.Sim.Start
		s.Sim.Start = func(ctx context.Context, w target.World) (target.Node, error) {
			if w.Node != "n2" {
				return start(ctx, w)
			}
			bug()
			n, err := start(ctx, w)
			switch name {
			case "stop":
				n = hangingNode{n}
			case "blame":
				failed := make(chan struct{})
				time.AfterFunc(4*time.Second, func() { close(failed) })
				n = falseDiskFailureNode{n, failed}
			}
			return n, err
		}
		return s, nil
	}
	c.Targets = []*target.Target{&changed}
	return c
}

// A node that panics or hangs during shutdown is a bug in the system under test, not a harness
// error. Checking the stored run again gives the same verdict.
func TestNodePanicIsAViolation(t *testing.T) {
	for name := range bugs() {
		t.Run(name, func(t *testing.T) {
			c := catalogWithBug(name)
			s := Default()
			s.Store, s.Time, s.Nemesis = t.TempDir(), 5*time.Second, []string{"none"}
			build := &Build{Env: []string{bugEnvVar + "=" + name}}
			res, err := c.Run(t.Context(), s, Hooks{Build: build})
			if name == "harness" {
				require.ErrorContains(t, err, "outside any node goroutine")
				require.Equal(t, judge.ExitError, res.Summary.Exit)
				return
			}
			require.NoError(t, err)
			rechecked, err := c.Judge(t.Context(), res.Summary.Run, JudgeOptions{})
			require.NoError(t, err)
			for _, r := range []*Result{res, rechecked} {
				require.Equal(t, judge.ExitInvalid, r.Summary.Exit)
				if name == "blame" { // the node is still down at the end, which is a further anomaly
					require.Contains(t, fmt.Sprint(r.Summary.Anomalies), "n2 crashed with: exited unexpectedly, injected bug; but no fault had damaged that disk")
					continue
				}
				require.Len(t, r.Summary.Anomalies, 1)
				require.Equal(t, checker.Invariant, r.Summary.Anomalies[0].Class)
				require.Regexp(t, `n2 crashed with: (panic: injected bug|fatal error: the node did not stop within 30s), in .*panic_test.go:\d+`, r.Summary.Anomalies[0].Explanation)
			}
		})
	}
}
