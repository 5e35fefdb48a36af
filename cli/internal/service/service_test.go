package service

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/cli/internal/service/view"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/process/osproc"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/report"
)

const testGrace, shortPatience = 500 * time.Millisecond, 8 * time.Second

func relayOptions(t *testing.T, variant string, rounds ...string) Options {
	o := Default()
	o.Store, o.Grace, o.Cluster.Seed, o.Rounds = t.TempDir(), testGrace, 1, rounds
	file := filepath.Join(o.Store, "invoices")
	o.In, o.Out, o.Command = "orders", []string{"invoices", "dead"}, []string{os.Args[0], "relay", variant, file}
	marker := text.ShellWord(file + brokenSuffix)
	o.Break, o.Heal, o.Outage, o.Malformed = "touch "+marker, "rm "+marker, 3*time.Second, []byte(malformedOrder)
	if strings.HasPrefix(variant, "file") {
		o.Out, o.OutCommand = nil, "cat "+text.ShellWord(file)
	}
	if variant == "fan-out" {
		o.OutCommand = "cat " + text.ShellWord(file)
	}
	return o
}

func requireVerdict(ctx context.Context, t *testing.T, o Options, verdict string) *view.Result {
	t.Helper()
	r, err := Run(ctx, o)
	require.NoError(t, err)
	require.NoError(t, r.Text(t.Output(), report.Terminal{}))
	require.Equal(t, verdict, r.Verdict)
	return r
}

func TestCorrectServicePassesEveryRound(t *testing.T) {
	trials.Integration(t, "runs a service in real time")
	t.Parallel()
	r := requireVerdict(t.Context(), t, relayOptions(t, "dead-letters", RoundNames()...), "valid")
	require.Len(t, r.Rounds, 1+len(RoundNames()))
	for _, round := range r.Rounds[1:] {
		require.Contains(t, []view.RoundStatus{view.RoundFired, view.RoundAvoided}, round.Status, round.Name)
		if round.Name == "kill-before-commit" || round.Name == "pause" {
			require.Positive(t, round.Duplicated, round.Name)
		}
	}
}

func TestTransactionalServiceIsExactlyOnce(t *testing.T) {
	trials.Integration(t, "runs a service in real time")
	t.Parallel()
	o := relayOptions(t, "transactional", "kill-before-commit", "kill-after-commit", "rejected-output", "pause")
	o.Guarantee = ExactlyOnce
	for _, round := range requireVerdict(t.Context(), t, o, "valid").Rounds[1:] {
		require.Equal(t, view.RoundFired, round.Status, round.Name)
	}
}

func TestBugsAreFoundWithTheirCause(t *testing.T) {
	trials.Integration(t, "runs services in real time")
	t.Parallel()
	for _, c := range []struct {
		variant, round, cause string
		class                 view.Class
	}{
		{"file-commit-first", "kill-at-early-commit", "commit-before-output", view.Lost},
		{"file-commit-first", "kill-after-commit", "commit-before-output", view.Lost},
		{"ignore-errors", "rejected-output", "ignored-send-error", view.Lost},
		{"unchecked-dead-letters", "rejected-dead-letter", "ignored-send-error", view.Lost},
		{"two-parts", "rejected-output", "ignored-send-error", view.Lost},
		{"two-parts-delayed", "rejected-output", "ignored-send-error", view.Lost},
		{"fan-out", "rejected-output", "ignored-send-error", view.Lost},
		{"commit-on-shutdown", "sigterm", "commit-on-shutdown", view.Lost},
		{"latest", "kill-before-first-commit", "offset-reset", view.Lost},
		{"acks-1", "output-failover", "weak-acks", view.Lost},
		{"acks-1", "unacknowledged-output", "producer-retry", view.Duplicated},
		{"file", "kill-before-commit", "redelivery", view.Duplicated},
		{"read-uncommitted", "aborted-input", "read-uncommitted", view.AbortedProcessed},
		{"full-queue", "backlog", "dropped-under-load", view.Lost},
		{"small-queue", "backlog", "dropped-under-load", view.Lost},
		{"gives-up", "output-outage", "ignored-send-error", view.Lost},
		{"drop-batch", "dependency", "skipped-after-error", view.Lost},
		{"drop-batch", "malformed-input", "dropped-with-malformed", view.Lost},
		{"hang", "rejected-output", "no-progress", view.Stalled},
	} {
		t.Run(c.variant+"/"+c.round, func(t *testing.T) {
			o := relayOptions(t, c.variant, c.round)
			switch c.class {
			case view.Duplicated:
				o.Guarantee = ExactlyOnce
			case view.Stalled:
				o.Cluster.Patience = shortPatience
			}
			a := requireVerdict(t.Context(), t, o, "invalid").Anomalies[0]
			require.Equal(t, []any{c.class, c.round, c.cause}, []any{a.Class, a.Round, a.Cause})
		})
	}
}

func TestOrderIsCheckedOnRequest(t *testing.T) {
	trials.Integration(t, "runs a service in real time")
	t.Parallel()
	o := relayOptions(t, "file-reversed", "kill-before-commit")
	o.Message.Key = "k"
	requireVerdict(t.Context(), t, o, "valid")
	o.Ordered = true
	require.Equal(t, view.Reordered, requireVerdict(t.Context(), t, o, "invalid").Anomalies[0].Class)
}

func TestDelayedSecondOutputIsNotALoss(t *testing.T) {
	trials.Integration(t, "runs a service in real time")
	t.Parallel()
	r := requireVerdict(t.Context(), t, relayOptions(t, "two-parts-delayed", "kill-before-commit"), "valid")
	require.Contains(t, strings.Join(r.Notes, " "), "Each input needs 2 outputs")
}

func TestHandledRejectionsAreNotALoss(t *testing.T) {
	trials.Integration(t, "runs services in real time")
	t.Parallel()
	for _, variant := range []string{"slow", "shut-down"} {
		r := requireVerdict(t.Context(), t, relayOptions(t, variant, "rejected-output"), "valid")
		require.Equal(t, variant == "shut-down", strings.Contains(strings.Join(r.Notes, " "), "liveness probe"))
	}
}

func TestUntestedServiceIsUnknown(t *testing.T) {
	trials.Integration(t, "runs services in real time")
	t.Parallel()
	for want, change := range map[string]func(*Options){
		"(?s)exited 3 times.*no such table": func(o *Options) { o.Command = []string{"sh", "-c", "echo no such table; exit 1"} },
		"has not connected":                 func(o *Options) { o.Command, o.Cluster.Patience = []string{"sleep", "600"}, time.Second },
		"2 of 4 inputs have no output":      func(o *Options) { o.Command[2] = "filter" },
		`produces to \["invoices"\]`:        func(o *Options) { o.Out = []string{"invoice"}; o.Cluster.Topics["invoices"] = 1 },
		"--out-command failed.*locked":      func(o *Options) { o.Out, o.OutCommand = nil, "echo locked >&2; false"; o.Command[2] = "file" },
		"no input reached the main output":  func(o *Options) { o.Out = []string{"dead", "invoices"} },
		"outputs per input varies":          func(o *Options) { o.Command[2] = "aggregate" },
		"no fault fired":                    func(o *Options) { o.Rounds, o.Cluster.Nodes = []string{"input-failover"}, 1 },
	} {
		o := relayOptions(t, "correct")
		change(&o)
		r := requireVerdict(t.Context(), t, o, "unknown")
		require.Empty(t, r.Anomalies)
		require.Regexp(t, want, strings.Join(append(r.Unknown, r.LastLines...), "\n"))
	}
}

func TestInterruptLeavesNoProcess(t *testing.T) {
	trials.Integration(t, "runs a service in real time")
	t.Parallel()
	o := relayOptions(t, "correct", "pause")
	marker := "SERVICE_TEST=" + o.Store
	o.Command = append([]string{"env", marker, "sh", "-c", `sleep 600 & "$@"; wait`, "wrapper"}, o.Command...)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	go func() {
		for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
			pids, _ := osproc.WithEnv(marker)
			for _, pid := range pids {
				if paused, _ := osproc.Stopped(pid); paused {
					interrupt()
				}
			}
		}
	}()
	require.True(t, requireVerdict(ctx, t, o, "unknown").Interrupted)
	pids, err := osproc.WithEnv(marker)
	require.NoError(t, err)
	for _, pid := range pids {
		require.False(t, osproc.Alive(pid))
	}
}

func TestHelpDescribesEveryRound(t *testing.T) {
	for _, name := range RoundNames() {
		require.Regexp(t, `(?m)^`+name+`: \S`, RoundHelp())
	}
}
