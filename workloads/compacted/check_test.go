package compacted

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

const highWatermark = 9

// writeHistory returns a history in which each write's value equals its offset.
func writeHistory() *histtest.Builder {
	b := histtest.New()
	for i, w := range []struct {
		f      string
		key    int64
		result histories.Type
	}{
		0: {histories.Put, 1, histories.OK},
		1: {histories.Put, 1, histories.OK},
		2: {histories.Put, 2, histories.OK},
		3: {histories.Tombstone, 2, histories.OK},
		4: {histories.Put, 1, histories.Info},
		5: {histories.Tombstone, 1, histories.Fail},
		6: {histories.Tombstone, 4, histories.OK},
		7: {histories.Put, 4, histories.OK},
		8: {histories.Put, 5, histories.Info},
		9: {histories.Put, 4, histories.Info}, // committed after the final read
	} {
		op := histories.New(histories.Invoke, i, w.f)
		op.Key, op.Value = w.key, int64(i)
		b.Did(op)
		if op.Type = w.result; op.Type == histories.OK {
			op.Offset = op.Value
		}
		b.Did(op)
	}
	return b
}

func records(values ...int64) (all []histories.Message) {
	for _, v := range values {
		all = append(all, histories.Message{Offset: v, Value: v})
	}
	return all
}

func TestCompaction(t *testing.T) {
	extra := func(value int64) []histories.Message { return append(records(1, 3, 7), histtest.Msgs(8, value)...) }
	for name, c := range map[string]struct {
		final, scan []histories.Message
		want        checker.Class
	}{
		"last values survive":           {final: records(1, 3, 7)},
		"an older value survives":       {final: records(0, 3, 7), want: checker.LostWrite},
		"an indeterminate put wins":     {final: records(3, 4, 7)},
		"a key disappears":              {final: records(3, 7), want: checker.LostWrite},
		"a tombstone expires":           {final: records(1, 7)},
		"a deleted key returns":         {final: records(1, 2, 7), want: checker.LostWrite},
		"a put follows a tombstone":     {final: records(1, 3, 6, 7)},
		"a tombstone deletes that put":  {final: records(1, 3, 6), want: checker.LostWrite},
		"a rejected write is stored":    {final: records(3, 5, 7), want: checker.AbortedRead},
		"a new key is indeterminate":    {final: extra(8)},
		"a record is altered":           {final: extra(-2), want: checker.Phantom},
		"a record moves":                {final: extra(0), want: checker.Duplicate},
		"records are reordered":         {final: records(3, 1, 7), want: checker.NonmonotonicPoll},
		"a replica is not compacted":    {final: records(1, 7), scan: records(0, 1, 2, 3, 6, 7)},
		"a replica keeps a deleted key": {final: records(1, 7), scan: records(1, 2, 7), want: checker.ReplicaDivergence},
		"a replica has a late write":    {final: records(1, 7), scan: records(1, 9)},
		"a replica lacks a key":         {final: records(1, 7), scan: records(1), want: checker.ReplicaDivergence},
	} {
		t.Run(name, func(t *testing.T) {
			b := writeHistory()
			b.Final(20, 0, 0).OK(highWatermark, c.final...)
			if c.scan != nil {
				b.Scan(21, "n2", 0, 0).OK(highWatermark+1, c.scan...)
			}
			res := compactionChecker{}.Check(t.Context(), b.History())
			if c.want == "" {
				require.Equal(t, checker.Valid, res.Verdict, "%+v", res)
				return
			}
			require.Equal(t, checker.Invalid, res.Verdict)
			for _, a := range res.Anomalies {
				require.Equal(t, c.want, a.Class, a.Explanation)
			}
		})
	}
}

func TestMissingEvidenceIsUnknown(t *testing.T) {
	b := writeHistory()
	unknown := func(reason string) {
		res := compactionChecker{}.Check(t.Context(), b.History())
		require.Equal(t, checker.Unknown, res.Verdict)
		require.Contains(t, res.Reason, reason)
	}
	unknown("no final read")
	b.Final(20, 0, 0).OK(highWatermark, records(0, 1, 2, 3, 6, 7)...)
	unknown("no record was compacted")
	b.Scan(21, "n2", 0, 0).Fail()
	unknown("no complete scan")
}

// A write to key 1 is acknowledged at the offset of each later write in turn. Compaction explains that
// neither is in the final read, but not that they share an offset.
func TestCompactionHidesNoOverwrite(t *testing.T) {
	for _, offset := range []int64{0, 1, 2, 3, 6, 7} {
		b := histtest.New()
		put := histories.New(histories.Invoke, 30, histories.Put)
		put.Key, put.Value = 1, 77
		b.Did(put)
		put.Type, put.Offset = histories.OK, offset
		b.Did(put)
		for _, op := range writeHistory().History() {
			b.Did(op)
		}
		b.Final(20, 0, 0).OK(highWatermark, records(4, 7)...)
		res := compactionChecker{}.Check(t.Context(), b.History())
		require.Len(t, res.Anomalies, 1, offset)
		require.Equal(t, checker.LostWrite, res.Anomalies[0].Class, offset)
		require.Equal(t, []int64{77}, res.Anomalies[0].Values, offset)
	}
}

func TestCompactionIsNeitherSurvivalNorLoss(t *testing.T) {
	fates := func(final ...int64) checker.Messages {
		b := writeHistory()
		b.Final(20, 0, 0).OK(highWatermark, records(final...)...)
		return compactionChecker{}.Check(t.Context(), b.History()).Messages
	}
	require.Equal(t, checker.Messages{
		Acknowledged: checker.Fates{Sent: 6, Survived: 3, Removed: 3},
		Unknown:      checker.Fates{Sent: 3, Missing: 3},
		Rejected:     checker.Fates{Sent: 1, Missing: 1},
	}, fates(1, 3, 7))
	require.Equal(t, checker.Fates{Sent: 6, Survived: 3, Missing: 1, Removed: 2}, fates(0, 3, 7).Acknowledged)
	require.Equal(t, checker.Fates{Sent: 1, Undetermined: 1}, fates(3, 4, 7).Rejected, "write 4 may have superseded it")
}
