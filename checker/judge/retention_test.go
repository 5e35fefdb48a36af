package judge_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/internal/nodelogs/nodelogstest"
	"github.com/assay-project/assay/checker/judge"
)

// Both nodes acknowledge offset 0, and retention removes it before any read. The history is the same whichever log survives.
func TestEventLogsDecideWhichRemovedRecordWasLost(t *testing.T) {
	for _, c := range []struct {
		leader, deposed string
		lost            int64
	}{{"n1", "n2", 20}, {"n2", "n1", 10}} {
		cluster := nodelogstest.New()
		cluster.Produce("n1", 10)
		cluster.Produce("n2", 20)
		cluster.Replicate(c.leader, c.deposed)
		require.Equal(t, []int64{c.lost}, lostAfterRemovalOfFirstOffset(cluster), "if %s keeps its log", c.leader)
	}
}

// The leader takes a new send for a retry, and acknowledges it with the offset of the stored record.
func TestSendThatWasNeverStoredLosesRemovedOffset(t *testing.T) {
	cluster := nodelogstest.New()
	cluster.Produce("n1", 10)
	cluster.Replicate("n1", "n2")
	cluster.Send(1, 0, 20).On("n1").Stamped(20).OK(0)
	require.Equal(t, []int64{20}, lostAfterRemovalOfFirstOffset(cluster))
}

// lostAfterRemovalOfFirstOffset ends a run with a log that starts at offset 1, and returns the lost values.
func lostAfterRemovalOfFirstOffset(cluster *nodelogstest.Cluster) (lost []int64) {
	cluster.Recovered("")
	cluster.Final(5, 0, 0).From(1).OK(1)
	retention := contract.Retention{Removes: true, Bytes: -1, Age: time.Nanosecond}
	in := judge.Input{History: cluster.History(), NodeEvents: cluster.Events, NoScans: true, Promise: contract.Promise{Retention: retention}}
	j := judgeWith(in, delivery.New())
	for a := range j.Report.All() {
		if a.Class == checker.LostWrite {
			lost = append(lost, a.Values...)
		}
	}
	return lost
}
