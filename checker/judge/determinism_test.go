package judge_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/internal/oracle"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replicas"
	"github.com/assay-project/assay/harness/target/reference/promise"
	"github.com/assay-project/assay/histories"
)

// spyChecker records the indexed run that it is given.
type spyChecker struct{ runs *[]*recorded.Run }

func (spyChecker) Name() string { return "spy" }

func (s spyChecker) Check(_ context.Context, h histories.Reader) checker.Result {
	*s.runs = append(*s.runs, recorded.Of(h))
	return checker.Result{Verdict: checker.Valid}
}

// countingReader counts how often a history is read.
type countingReader struct {
	histories.Reader
	reads int
}

func (c *countingReader) Ops() iter.Seq[*histories.Op] {
	c.reads++
	return c.Reader.Ops()
}

// The indexed run is built once, so all checkers see the same final log contents.
func TestCheckersShareOneIndexedRun(t *testing.T) {
	var runs []*recorded.Run
	h := &countingReader{Reader: lostTailHistory().h}
	judgeWith(judge.Input{History: h, Promise: lossyGuarantee()}, spyChecker{&runs}, spyChecker{&runs}, delivery.New(), order.New(), replicas.New(replicas.Config{}))
	require.Len(t, runs, 2)
	require.Same(t, runs[0], runs[1])
	require.LessOrEqual(t, h.reads, 3, "one pass each for the index, the evidence and the witness times")
}

// jsonWithoutTimings serializes the whole result, except for the time that checking took.
func jsonWithoutTimings(t *testing.T, j *judge.Judgement) string {
	t.Helper()
	permits := make([]string, 0)
	for _, a := range j.Report.Anomalies() {
		permits = append(permits, fmt.Sprint(j.Exemption(&a)))
	}
	for i := range j.Report.Results {
		j.Report.Results[i].Took = 0
	}
	j.CheckTime = 0
	var s judge.Summary
	j.Fill(&s)
	all, err := json.MarshalIndent([]any{j, s, j.Contract.List(), permits}, "", " ")
	require.NoError(t, err)
	return string(all)
}

// loadCorpus returns the recorded histories by path.
func loadCorpus(t *testing.T) map[string]histories.History {
	t.Helper()
	files, err := filepath.Glob("../../histories/corpus/*/*.jsonl")
	require.NoError(t, err)
	require.Greater(t, len(files), 30)
	all := make(map[string]histories.History)
	for _, path := range files {
		all[path], _, err = histories.ReadFile(path)
		require.NoError(t, err)
	}
	return all
}

// incompleteHistory returns a history with many gaps in its evidence: eight unscanned nodes, and
// faults without effect.
func incompleteHistory() *historyBuilder {
	b := &historyBuilder{}
	b.nemesis(histories.Note, histories.NoteGroup, "n1,n2,n3,n4,n5,n6,n7,n8", "led by n1 at epoch 1")
	for _, fault := range []string{"kill", "slow", "loss", "pause:leader"} {
		b.nemesis(histories.Inject, fault, "n1", "")
		b.nemesis(histories.Heal, fault, "n1", "")
	}
	for part := range int32(5) {
		b.send(histories.OK, int64(10+part), 0)
		b.h[len(b.h)-1].Part, b.h[len(b.h)-2].Part = part, part
	}
	return b
}

// Checking the same history again gives the same result, byte for byte.
func TestResultIsDeterministic(t *testing.T) {
	twoCopies := asyncConfig()
	twoCopies.Replication, twoCopies.Copies = promise.Sync, 2
	guarantees := []contract.Promise{{}, asyncConfig().Promise(), twoCopies.Promise(), lossyGuarantee()}
	all := loadCorpus(t)
	all["lost tail"], all["partial read"], all["incomplete"] = lostTailHistory().h, partialReadHistory().h, incompleteHistory().h
	r := rand.New(rand.NewPCG(3, 4))
	for i := range 40 {
		all[fmt.Sprint("generated ", i)] = oracle.Generate(r)
	}
	exits := make(map[int]int)
	for name, h := range all {
		for _, p := range guarantees {
			first := judge.Judge(t.Context(), judge.Input{History: h, Promise: p, Rules: allCheckers})
			exits[first.Exit]++
			want := jsonWithoutTimings(t, &first)
			for range 4 {
				again := judge.Judge(t.Context(), judge.Input{History: h, Promise: p, Rules: allCheckers})
				require.Equal(t, want, jsonWithoutTimings(t, &again), name)
			}
		}
	}
	for _, exit := range []int{judge.ExitValid, judge.ExitUnknown, judge.ExitInvalid, judge.ExitPermitted} {
		require.Positive(t, exits[exit], "%s: %v", judge.VerdictName(exit), exits)
	}
}

func TestPackedHistoryGivesSameResult(t *testing.T) {
	for path, h := range loadCorpus(t) {
		file, err := os.ReadFile(path)
		require.NoError(t, err)
		packed, _, err := recorded.ReadPacked(bytes.NewReader(file))
		require.NoError(t, err)
		first := judge.Judge(t.Context(), judge.Input{History: h, Promise: lossyGuarantee(), Rules: allCheckers})
		second := judge.Judge(t.Context(), judge.Input{History: packed, Promise: lossyGuarantee(), Rules: allCheckers})
		require.Equal(t, jsonWithoutTimings(t, &first), jsonWithoutTimings(t, &second), path)
	}
}
