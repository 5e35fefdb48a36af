package service

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/cli/internal/service/view"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/report"
)

func violations(r *view.Result) (all []string) {
	for _, a := range r.Anomalies {
		if !a.Permitted {
			all = append(all, fmt.Sprint(a.Class, " ", a.Round, " ", a.Cause))
		}
	}
	return all
}

func TestEachRoundIsChargedWithItsOwnDamage(t *testing.T) {
	trials.Integration(t, "runs a service in real time")
	t.Parallel()
	const aborted = "aborted-but-processed aborted-input read-uncommitted"
	o := relayOptions(t, "two-bugs", "aborted-input", "rejected-output", "kill-before-commit")
	var progress strings.Builder
	o.Log = func(line string) { progress.WriteString(line) }
	r := requireVerdict(t.Context(), t, o, "invalid")
	require.Equal(t, []string{"lost rejected-output ignored-send-error", aborted}, violations(r))
	require.Regexp(t, `rejected-output: FOUND \d+ lost.*kill-before-commit: fired`, progress.String())

	o.FailFast = true
	r = requireVerdict(t.Context(), t, o, "invalid")
	require.Equal(t, []string{aborted}, violations(r))
	require.Equal(t, view.RoundNotRun, r.Rounds[2].Status)
}

func TestOvertakenInputIsLostWithoutCommits(t *testing.T) {
	trials.Integration(t, "runs a service in real time")
	t.Parallel()
	for variant, story := range map[string]string{"no-commits": "read the whole topic again", "no-commits-seen": "still missing after a restart"} {
		o := relayOptions(t, variant, "rejected-output")
		o.Cluster.Patience = shortPatience
		r := requireVerdict(t.Context(), t, o, "invalid")
		require.Equal(t, []string{"lost rejected-output ignored-send-error"}, violations(r))
		require.Contains(t, r.Anomalies[0].Story, story)
		require.NotEmpty(t, r.LastLines)
	}
}

func TestDependencyFaultNeedsAnEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		main := &destination{contents: newContents()}
		d := &driver{Options: Default(), procs: &supervisor{instances: []*instance{{}}}, outputs: outputs{destinations: []*destination{main}}}
		d.profile.latency = 30 * time.Second // a flush interval above the outage
		hasEffect := d.watchForEffect()
		for sequence := range 3 {
			time.Sleep(d.profile.latency)
			main.add(0, []int{sequence})
			require.False(t, hasEffect())
		}
		time.Sleep(d.profile.latency + d.Outage)
		require.True(t, hasEffect())
	})
}

func TestServiceThatFlushesByCountIsValid(t *testing.T) {
	trials.Integration(t, "runs a service in real time")
	t.Parallel()
	o := relayOptions(t, "file-by-count", "kill-while-busy")
	o.Cluster.Patience, o.Ordered, o.Message.Key, o.Break, o.Heal = shortPatience, true, "k", "", ""
	r := requireVerdict(t.Context(), t, o, "valid")
	require.Contains(t, fmt.Sprint(r.Untested), "--break COMMAND")
	require.NotContains(t, fmt.Sprint(r.Untested), "--ordered")
}

func TestDependencyIsAlwaysHealed(t *testing.T) {
	trials.Integration(t, "runs services in real time")
	t.Parallel()
	o := relayOptions(t, "file", dependencyRound)
	marker := o.Command[3] + brokenSuffix
	o.OutCommand = fmt.Sprintf("test -e %q || %s", marker, o.OutCommand) // prints nothing during the fault
	require.Equal(t, view.RoundFired, requireVerdict(t.Context(), t, o, "valid").Rounds[1].Status)

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	interrupted := o
	interrupted.Outage, interrupted.Log = time.Hour, func(line string) {
		if line == "running --break" {
			interrupt()
		}
	}
	r := requireVerdict(ctx, t, interrupted, "unknown")
	require.Contains(t, fmt.Sprint(r.Events), "--heal succeeded")
	require.NoFileExists(t, marker)

	o.Heal = "echo denied; false"
	require.Regexp(t, "denied.*may still be broken", requireVerdict(t.Context(), t, o, "error").HealError)
}

func TestRepeatedRoundHasItsOwnResult(t *testing.T) {
	trials.Integration(t, "runs a service in real time")
	t.Parallel()
	r := requireVerdict(t.Context(), t, relayOptions(t, "ignore-errors", "rejected-output", "rejected-output"), "invalid")
	require.Len(t, violations(r), 2)
	var printed strings.Builder
	require.NoError(t, r.Text(&printed, report.Terminal{}))
	require.Regexp(t, fmt.Sprintf(`3 rejected-output .* %d lost\n`, r.Anomalies[1].Count), printed.String())
}
