package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

func TestPassNamesUntestedPromises(t *testing.T) {
	disk := judge.SpecChange{Disk: "ext4"}
	d := &Document{Summary: judge.Summary{Verdict: "valid", Untested: []judge.Untested{
		{Promise: judge.PromiseFsync, Change: disk}, {Promise: judge.PromiseCrash}, {Promise: judge.PromiseReplication, Change: disk},
	}}}
	var terminal, page strings.Builder
	require.NoError(t, Text(&terminal, d, &Stats{}, Terminal{}))
	require.NoError(t, HTML(&page, d, histories.History{}, Figures{}))
	require.Contains(t, terminal.String(), "Not tested  fsync and replication (try --set disk=ext4); crash recovery\n")
	require.Contains(t, page.String(), "not tested: fsync and replication (try --set disk=ext4)")
	require.Contains(t, page.String(), "not tested: crash recovery")
}

func TestVerdictCountsWritesToRegisters(t *testing.T) {
	for workload, noun := range map[string]string{"register": "writes", "queue": "messages"} {
		s := &judge.Summary{Workload: workload, Verdict: "valid", Strength: judge.Strength{Acknowledged: 5, Protected: 5}}
		require.Equal(t, "no anomalies in 5 acknowledged "+noun, Headline(s))
		require.Contains(t, strengthText(s), "5 of 5 "+noun+" were protected")
		s.Verdict = "unknown"
		s.Anomalies = []judge.AnomalySummary{{Class: checker.LostWrite, Count: 2}}
		require.Contains(t, Headline(s), "2 "+noun+" were lost")
	}
}

func TestStrengthText(t *testing.T) {
	for want, n := range map[string]judge.Strength{
		"9,504 of 9,513 messages were protected by the guarantee": {Acknowledged: 9513, Protected: 9504},
		"0 of 7 messages were protected by the guarantee":         {Acknowledged: 7},
		"1 of 1 message was protected by the guarantee":           {Acknowledged: 1, Protected: 1},
		"4 of 7 messages were protected by the guarantee; 1 was removed by retention; 2 were never read back": {
			Acknowledged: 7, Protected: 4, Removed: 1, Unread: 2,
		},
	} {
		require.Equal(t, "strength: "+want, strengthText(&judge.Summary{Strength: n}))
	}
}

func TestDeliveredMessagesAreNotCalledUnread(t *testing.T) {
	s := &judge.Summary{Workload: "queue", Strength: judge.Strength{Acknowledged: 7, Unread: 7}}
	s.Messages.Acknowledged.Survived, s.Messages.Acknowledged.Undetermined = 5, 2
	require.Contains(t, strengthText(s), "; 7 do not count, because a check was inconclusive")
	s.Strength.Unread = 2
	require.Contains(t, strengthText(s), "; 2 were never read back")
}

func TestOnlySimulationsHaveVirtualTime(t *testing.T) {
	fact := Setting{"virtual time", "4.00 s"}
	require.Contains(t, runFacts(&judge.Summary{Env: "sim", VirtualMS: 4000}, 0), fact)
	require.NotContains(t, runFacts(&judge.Summary{Env: "docker", VirtualMS: 4000}, 0), fact)
}
