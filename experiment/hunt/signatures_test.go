package hunt

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/report"
)

// DLedger logs a truncation in most crash recoveries, so that line alone does not identify a bug.
func TestLostConsumeQueueDoesNotResembleATruncatedOne(t *testing.T) {
	b := histtest.New()
	b.At(2*time.Second).Inject("power", "n1")
	b.Heal("power", "n1")
	res := &experiment.Result{History: b.History()}
	res.History[b.Len()-1].Event = &histories.Event{Dropped: &histories.Dropped{
		Files: []histories.DroppedFile{{Node: "n1", Path: "store-0/consumequeue/log/0/00000000000000000000", Bytes: 500}},
	}}
	res.Summary.Version = "5.5.0"
	res.Summary.Run = t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(res.Summary.Run, "nodes"), 0o755))
	for name, content := range map[string]string{
		"manifest.json": "{}",
		"history.jsonl": "",
		"nodes/n1.log":  "fill pre blank space\ndledger maxPhyOffsetOfConsumeQueue\n",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(res.Summary.Run, name), []byte(content), 0o644))
	}
	known, err := newKnownFailures(nil)
	require.NoError(t, err)

	for _, c := range []struct {
		class               checker.Class
		detail, after, want string
	}{
		{checker.ReplicaDivergence, "", posixPowerLoss, "rocketmq-unsynced-directory"},
		{checker.ReplicaDivergence, "", powerLoss, "rocketmq-9084"},
		{checker.LostWrite, detailLogStart, posixPowerLoss, "rocketmq-unsynced-directory"},
		{checker.LostWrite, detailLogStart, "restart", "rocketmq-9084"},
		{checker.LostWrite, detailLaterOffsets, posixPowerLoss, "rocketmq-9084"},
	} {
		s := Symptom{Target: "rocketmq", Mode: "dledger", Class: c.class, Detail: c.detail}
		f := failure{Symptom: s, faultType: c.after, incident: new(judge.Incident)}
		f.anomaly.At = int64(time.Minute)
		got := known.resemblances(res, &f)
		require.Len(t, got, 1, c)
		require.Equal(t, c.want, got[0].Name, c)
	}
}

func TestRunIsKnownOnlyIfEveryFailureIs(t *testing.T) {
	known, err := newKnownFailures(nil)
	require.NoError(t, err)
	res := new(experiment.Result)
	res.Summary.Target = "kafka"
	res.Settings = []report.Setting{{Name: "transaction.protocol", Value: "v1"}}
	addIncident(res, newFinding(checker.AbortedRead, 11, 1)).Cause.Name = "late-request"
	require.Equal(t, []string{"kafka-17754"}, known.recognizeAll(res))

	addIncident(res, newFinding(checker.Duplicate, 10, 0))
	require.Empty(t, known.recognizeAll(res))
}
