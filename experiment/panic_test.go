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

// buggyEnv names the bug of a simulation's child process.
const buggyEnv = "ASSAY_TEST_BUG"

// bugs are what a node may do before it starts. The goroutine of a timer belongs to no node.
func bugs() map[string]func() {
	return map[string]func(){
		"start": func() { panic("too far") },
		"later": func() {
			go func() {
				<-time.After(2 * time.Second)
				panic("too far")
			}()
		},
		"stop":    func() {}, // see stuck
		"blame":   func() {}, // see blaming
		"harness": func() { time.AfterFunc(2*time.Second, func() { panic("on no goroutine of a node") }) },
	}
}

// stuck is a node whose stop never ends.
type stuck struct{ target.Node }

func (n stuck) Stop(ctx context.Context) error {
	var never sync.WaitGroup
	never.Add(1)
	defer never.Wait()
	return n.Node.Stop(ctx)
}

// blaming is a node that gives up a disk that is sound.
type blaming struct {
	target.Node
	failed chan struct{}
}

func (n blaming) Failed() <-chan struct{} { return n.failed }
func (blaming) Failure() string           { return "too far" }
func (blaming) Cause() histories.Cause    { return histories.CauseDisk }

// buggy is the standard catalog with one of the bugs in node n2, or with none.
func buggy(name string) Catalog {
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
				n = stuck{n}
			case "blame":
				failed := make(chan struct{})
				time.AfterFunc(4*time.Second, func() { close(failed) })
				n = blaming{n, failed}
			}
			return n, err
		}
		return s, nil
	}
	c.Targets = []*target.Target{&changed}
	return c
}

// The panic of a node, or a stop that hangs, is the system's mistake, also when the stored run is
// judged again.
func TestPanicOfANode(t *testing.T) {
	for name := range bugs() {
		t.Run(name, func(t *testing.T) {
			c := buggy(name)
			s := Default()
			s.Store, s.Time, s.Nemesis = t.TempDir(), 5*time.Second, nil
			build := &Build{Env: []string{buggyEnv + "=" + name}}
			res, err := c.Run(t.Context(), s, Hooks{Build: build})
			if name == "harness" {
				require.ErrorContains(t, err, "on no goroutine of a node")
				require.Equal(t, judge.ExitError, res.Summary.Exit)
				return
			}
			require.NoError(t, err)
			again, err := c.Judge(t.Context(), res.Summary.Run, JudgeOptions{})
			require.NoError(t, err)
			for _, r := range []*Result{res, again} {
				require.Equal(t, judge.ExitInvalid, r.Summary.Exit)
				if name == "blame" { // it is missed in the end, too
					require.Contains(t, fmt.Sprint(r.Summary.Anomalies), "n2 crashed with: exited unexpectedly, too far; but no fault had damaged that disk")
					continue
				}
				require.Len(t, r.Summary.Anomalies, 1)
				require.Equal(t, checker.Invariant, r.Summary.Anomalies[0].Class)
				require.Regexp(t, `n2 crashed with: (panic: too far|fatal error: the node did not stop within 30s), in .*panic_test.go:\d+`, r.Summary.Anomalies[0].Explanation)
			}
		})
	}
}
