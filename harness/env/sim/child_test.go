package sim

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/process/exactproc"
	"github.com/assay-project/assay/internal/testing/trials"
)

// TestMain lets Spawn re-execute the test binary as a child.
func TestMain(m *testing.M) {
	counters := maybeDisturbStartup(os.Getenv(disturbEnv))
	ChildMain(map[string]Handler{
		"start": func(context.Context, json.RawMessage, func(json.RawMessage)) (json.RawMessage, error) {
			return json.Marshal([]string{string(counters[:1]), exactproc.Fingerprint()})
		},
		"echo": func(_ context.Context, req json.RawMessage, progress func(json.RawMessage)) (json.RawMessage, error) {
			for i := range 3 {
				time.Sleep(time.Hour)
				progress(json.RawMessage(fmt.Sprint(i)))
			}
			fmt.Println("noise on standard output")
			return req, nil
		},
		"nothing": func(context.Context, json.RawMessage, func(json.RawMessage)) (json.RawMessage, error) {
			return nil, nil
		},
		"error": func(context.Context, json.RawMessage, func(json.RawMessage)) (json.RawMessage, error) {
			return nil, errors.New("no such luck")
		},
		"panic": func(context.Context, json.RawMessage, func(json.RawMessage)) (json.RawMessage, error) {
			panic("a bug in the harness")
		},
		"panic elsewhere": func(ctx context.Context, _ json.RawMessage, _ func(json.RawMessage)) (json.RawMessage, error) {
			go func() { panic("a bug in the broker") }()
			<-ctx.Done()
			return nil, nil
		},
		"exit": func(context.Context, json.RawMessage, func(json.RawMessage)) (json.RawMessage, error) {
			fmt.Fprintln(os.Stderr, "last words")
			os.Exit(7)
			return nil, nil
		},
		"frozen": func(context.Context, json.RawMessage, func(json.RawMessage)) (json.RawMessage, error) {
			var mu sync.Mutex
			mu.Lock()
			time.Sleep(time.Second)
			mu.Lock()
			return nil, nil
		},
		"pid": func(_ context.Context, _ json.RawMessage, progress func(json.RawMessage)) (json.RawMessage, error) {
			progress(json.RawMessage(fmt.Sprint(os.Getpid())))
			for { // ignores stop requests
				time.Sleep(time.Millisecond)
			}
		},
		"spin": func(context.Context, json.RawMessage, func(json.RawMessage)) (json.RawMessage, error) {
			for { //nolint:staticcheck // the busy loop is intentional
			}
		},
		"node spins": func(ctx context.Context, _ json.RawMessage, _ func(json.RawMessage)) (json.RawMessage, error) {
			return nil, (&machine{id: "n2"}).runAsNode(ctx, func() error {
				for { //nolint:staticcheck // the busy loop is intentional
				}
			})
		},
		"for ever": func(context.Context, json.RawMessage, func(json.RawMessage)) (json.RawMessage, error) {
			select {}
		},
		"until stopped": func(ctx context.Context, _ json.RawMessage, progress func(json.RawMessage)) (json.RawMessage, error) {
			for ctx.Err() == nil {
				time.Sleep(time.Second)
				progress(json.RawMessage(`"tick"`))
			}
			return json.RawMessage(`"stopped"`), nil
		},
		"signal": func(_ context.Context, req json.RawMessage, _ func(json.RawMessage)) (json.RawMessage, error) {
			sig := map[string]os.Signal{`"term"`: syscall.SIGTERM, `"int"`: os.Interrupt, `"kill"`: os.Kill}[string(req)]
			self, err := os.FindProcess(os.Getpid())
			if err == nil {
				err = self.Signal(sig)
			}
			time.Sleep(time.Second) // virtual time
			return json.RawMessage(`"alive"`), err
		},
		"cluster": runClusterInChild,
	})
	os.Exit(m.Run())
}

// disturbEnv names a file with two digits: the number of children started so far, and the number of
// the child to disturb. That child consumes random numbers from the runtime, as a thread does when
// it contends for a runtime lock.
const disturbEnv = "ASSAY_TEST_DISTURB"

func maybeDisturbStartup(file string) []byte {
	b, err := os.ReadFile(file)
	if err != nil {
		return nil
	}
	b[0]++
	_ = os.WriteFile(file, b, 0o600) // the test checks the count
	never := make(chan int)
	if b[0] == b[1] {
		select {
		case <-never:
		case never <- 0:
		default:
		}
	}
	return b
}

// A child whose startup was disturbed would not be deterministic, so another child runs the
// request.
func TestChildWithDisturbedStartupIsReplaced(t *testing.T) {
	file := filepath.Join(t.TempDir(), "starts")
	spawnDisturbing := func(childNumber string) (childAndFingerprint []string) {
		require.NoError(t, os.WriteFile(file, []byte("0"+childNumber), 0o600))
		result, err := Spawn(t.Context(), Request{Handler: "start", Env: []string{disturbEnv + "=" + file}}, nil)
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(result, &childAndFingerprint))
		return childAndFingerprint
	}
	undisturbed := spawnDisturbing("0")
	if !Repeatable().Ordered {
		require.Equal(t, "1", undisturbed[0], "without determinism, no extra child is started")
		return
	}
	for _, disturbed := range []int{1, 2, 3} {
		got := spawnDisturbing(fmt.Sprint(disturbed))
		require.Equal(t, undisturbed[1], got[1])
		require.GreaterOrEqual(t, int(got[0][0]-'0'), disturbed+3, "three children in a row must agree")
	}
}

// runClusterInChild sends ten values to a cluster, restarts the leader halfway, and returns without
// closing anything.
func runClusterInChild(ctx context.Context, _ json.RawMessage, _ func(json.RawMessage)) (json.RawMessage, error) {
	c, err := New(referenceConfig(3))
	if err != nil {
		return nil, err
	}
	if err := errors.Join(c.Start(ctx), createTopic(ctx, c, 1)); err != nil {
		return nil, err
	}
	cl, err := c.Open(ctx, 0)
	if err != nil {
		return nil, err
	}
	acked := 0
	for i := range 10 {
		if i == 5 {
			if _, err := c.Kill(ctx, "n1"); err != nil {
				return nil, err
			}
			if err := c.Boot(ctx, "n1"); err != nil {
				return nil, err
			}
			time.Sleep(5 * time.Second)
		}
		op := histories.New(histories.Invoke, 0, histories.Send)
		op.Value = int64(i)
		if _, err := cl.Invoke(ctx, op); err == nil {
			acked++
		}
	}
	return json.Marshal(acked)
}

func TestClusterRunsInChild(t *testing.T) {
	result, err := Spawn(t.Context(), Request{Handler: "cluster"}, nil)
	require.NoError(t, err)
	require.Equal(t, "10", string(result))
}

func TestChildReturnsMessagesAndResult(t *testing.T) {
	var got []string
	result, err := Spawn(t.Context(), Request{Handler: "echo", Body: json.RawMessage(`{"a": 1}`)}, func(m json.RawMessage) { got = append(got, string(m)) })
	require.NoError(t, err)
	require.JSONEq(t, `{"a": 1}`, string(result))
	require.Equal(t, []string{"0", "1", "2"}, got)

	result, err = Spawn(t.Context(), Request{Handler: "nothing"}, nil)
	require.NoError(t, err)
	require.Equal(t, "null", string(result))
}

func TestChildExitWithoutResultIsError(t *testing.T) {
	trials.Integration(t, "waits for a real timeout")
	for _, c := range []struct{ handler, want, stderr string }{
		{"error", "no such luck", ""},
		{"no such handler", `unknown handler "no such handler"`, ""},
		{"panic", "panic: a bug in the harness", "goroutine"},
		{"panic elsewhere", "panic: a bug in the broker", "goroutine"},
		{"exit", "exit status 7", "last words"},
		{"frozen", "virtual time has been stuck at", "sync.(*Mutex)"},
		{"spin", "virtual time has been stuck", "TestMain.func"},
		{"for ever", "did not end within 1h0m0", "TestMain.func"},
	} {
		t.Run(c.handler, func(t *testing.T) {
			var stderr bytes.Buffer
			_, err := Spawn(t.Context(), Request{Handler: c.handler, Stderr: &stderr, Stall: 2 * time.Second, Limit: time.Hour}, nil)
			require.ErrorIs(t, err, ErrChild)
			require.ErrorContains(t, err, c.want)
			require.Contains(t, stderr.String(), c.stderr)
		})
	}
}

// A busy loop in a node is a bug in the system under test, not a failure of the simulation.
func TestNodeBusyLoopIsReportedAsPanic(t *testing.T) {
	trials.Integration(t, "waits for a real timeout")
	_, err := Spawn(t.Context(), Request{Handler: "node spins", Stall: time.Second}, nil)
	node, ok := errors.AsType[*PanicError](err)
	require.True(t, ok, "%v", err)
	require.NotErrorIs(t, err, ErrChild)
	require.EqualValues(t, "n2", node.Node)
	require.Regexp(t, `the node loops without waiting, in .*child_test.go:\d+`, node.Message)
}

func TestPreemptedBusyLoopIsDetected(t *testing.T) {
	const head = "goroutine 13 gp=0x1 m=nil [runnable, synctest bubble 1] {\"assay-node\": n2}:\n"
	const frame = "example.org/broker.spin()\n\texample.org/broker/spin.go:7 +0x1\n"
	got := findNodeBusyLoop(head + "runtime.asyncPreempt2()\n\truntime/preempt.go:1 +0x1\nruntime.asyncPreempt()\n\truntime/preempt.s:1 +0x1\n" + frame)
	require.NotNil(t, got)
	require.Contains(t, got.Message, "spin.go:7")
	require.Nil(t, findNodeBusyLoop(head+frame), "a goroutine that is merely runnable is not looping")
}

// A node's goroutine also runs the simulated disk's code, and both call the standard library. The
// innermost frame outside the standard library determines the blame.
func TestBusyLoopInSimulatorIsNotBlamedOnNode(t *testing.T) {
	const stack = "goroutine 7 [running, synctest bubble 1] {\"assay-node\": n2}:\nsync.(*Mutex).Lock(...)\n\tsync/mutex.go:46\n" +
		"github.com/assay-project/assay/%s.work(0x1)\n\tgithub.com/assay-project/assay/work.go:3 +0x1\n"
	require.Nil(t, findNodeBusyLoop(fmt.Sprintf(stack, "internal/simulation/vfs")))
	require.ErrorContains(t, findNodeBusyLoop(fmt.Sprintf(stack, "broker/node")), "broker/node.work (work.go:3)")
}

func TestStopRequestCancelsHandlerContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ticks := 0
	result, err := Spawn(ctx, Request{Handler: "until stopped"}, func(json.RawMessage) {
		if ticks++; ticks == 10 {
			cancel()
		}
	})
	require.NoError(t, err)
	require.Equal(t, `"stopped"`, string(result))
	_, err = Spawn(ctx, Request{Handler: "until stopped"}, nil)
	require.ErrorIs(t, err, context.Canceled)
}

// With Request.Abandon, cancellation kills the child immediately, even if it ignores stop requests.
func TestAbandonKillsChildOnCancel(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := Spawn(ctx, Request{Handler: "pid", Abandon: true}, func(json.RawMessage) { cancel() })
	require.Equal(t, context.Canceled, err)
}

// Ctrl-C signals the whole process group. The child ignores the signal, and stops only at its
// parent's request.
func TestChildIgnoresTerminationSignals(t *testing.T) {
	for _, sig := range []string{`"term"`, `"int"`} {
		result, err := Spawn(t.Context(), Request{Handler: "signal", Body: json.RawMessage(sig)}, nil)
		require.NoError(t, err)
		require.Equal(t, `"alive"`, string(result))
	}
	_, err := Spawn(t.Context(), Request{Handler: "signal", Body: json.RawMessage(`"kill"`)}, nil)
	require.ErrorIs(t, err, ErrChild)
	require.ErrorContains(t, err, "signal: killed")
}

func TestExcerptKeepsBothEnds(t *testing.T) {
	var e excerpt
	for i := range 1000 {
		_, _ = fmt.Fprintf(&e, "line %d\nhalf", i)
		_, _ = e.Write([]byte("-"))
	}
	s := e.String()
	require.Contains(t, s, "line 0\nhalf-line 1\n")
	require.Contains(t, s, "... (870 lines) ...\nhalf-line 900\n")
	require.Contains(t, s, "half-line 999\nhalf-")
}

// If main does not call ChildMain, every child would start another child.
func TestSpawnRejectsRecursion(t *testing.T) {
	t.Setenv(childEnv, "1")
	_, err := Spawn(t.Context(), Request{Handler: "echo"}, nil)
	require.ErrorIs(t, err, ErrChild)
	require.ErrorContains(t, err, "does not call ChildMain")
}

// On an overloaded machine, a healthy child may take long to advance virtual time.
func TestCPUStarvationIsNotStall(t *testing.T) {
	const stall = 10 * time.Second
	require.True(t, isCPUStarved(false, time.Second, stall, stall))
	require.True(t, isCPUStarved(true, 0, stall, stall), "the child is waiting for a processor")
	require.False(t, isCPUStarved(false, time.Millisecond, stall, stall), "the child is deadlocked")
	require.False(t, isCPUStarved(true, stall, stall, stall), "the child is spinning")
	require.False(t, isCPUStarved(true, time.Second, 20*stall, stall), "the hard limit applies regardless of CPU time")
}
