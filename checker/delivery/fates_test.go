package delivery_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/delivery"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

func TestFatesOfEachOutcome(t *testing.T) {
	b := histtest.New()
	for part := range int32(2) {
		v := int64(part) * 100
		b.Send(1, part, v+1).OK(0)
		b.Send(1, part, v+2).Weak(1)
		b.Send(1, part, v+3).Weak(2)
		b.Send(10+int(part), part, v+4).Info()
		b.Send(20+int(part), part, v+5).Info()
		b.Send(1, part, v+6).Fail()
	}
	b.Whole(0, 1, 2, 4)
	b.Final(9, 1, 0).OK(3, histtest.Msgs(0, 101)...) // it stops before the end
	b.Send(1, 0, 7).Weak(3)                          // after the final read
	require.Equal(t, checker.Messages{
		Acknowledged: checker.Fates{Sent: 2, Survived: 1, Undetermined: 1},
		Weak:         checker.Fates{Sent: 5, Survived: 1, Missing: 1, Undetermined: 3},
		Unknown:      checker.Fates{Sent: 4, Survived: 1, Missing: 1, Undetermined: 2},
		Rejected:     checker.Fates{Sent: 2, Missing: 1, Undetermined: 1},
	}, delivery.New().Check(t.Context(), b.History()).Messages)
}

func TestRetentionIsNeitherSurvivalNorLoss(t *testing.T) {
	b := histtest.New()
	b.Send(1, 0, 1).Weak(0) // its offset is reused before retention removes it
	b.Send(1, 0, 2).OK(0)
	b.Send(1, 0, 3).Weak(1)
	b.Send(2, 0, 4).Info() // it may have had offset 2
	b.Send(1, 0, 5).OK(3)
	b.Send(1, 0, 6).Info() // it cannot have expired
	b.Final(9, 0, 0).From(3).OK(4, histtest.Msgs(3, 5)...)
	require.Equal(t, checker.Messages{
		Acknowledged: checker.Fates{Sent: 2, Survived: 1, Removed: 1},
		Weak:         checker.Fates{Sent: 2, Missing: 1, Removed: 1},
		Unknown:      checker.Fates{Sent: 2, Missing: 1, Undetermined: 1},
	}, delivery.New().Check(t.Context(), recorded.Of(b.History()).Retained()).Messages)
}

func TestFateOfATransactionalRecord(t *testing.T) {
	commit, abort := func(x *histtest.Txn) { x.Commit().Done() }, func(x *histtest.Txn) { x.Abort().Done() }
	timeOut, record := func(x *histtest.Txn) { x.Commit().Info() }, histtest.Msgs(0, 1)
	for name, c := range map[string]struct {
		end                    func(*histtest.Txn)
		uncommitted, committed []histories.Message // the final reads
		want                   checker.Fate
	}{
		"committed":                   {commit, record, record, checker.Survived},
		"committed, but hidden":       {commit, record, nil, checker.Missing},
		"committed, but gone":         {commit, nil, nil, checker.Missing},
		"aborted":                     {abort, record, nil, checker.Aborted},
		"aborted and compacted":       {abort, nil, nil, checker.Aborted},
		"aborted by the coordinator":  {timeOut, record, nil, checker.Aborted},
		"either lost or else aborted": {timeOut, nil, nil, checker.Undetermined},
	} {
		b := histtest.New()
		txn := b.Txn(1, 1)
		txn.Send(0, 1).OK(0)
		c.end(txn)
		b.Final(8, 0, 0).Next(2).OK(2, c.uncommitted...)
		b.Final(9, 0, 0).Stable(2).Next(2).OK(2, c.committed...)
		var want checker.Messages
		want.Count(histories.OK, c.want)
		require.Equal(t, want, delivery.New().Check(t.Context(), recorded.Of(b.History()).Compacted()).Messages, name)
	}
}
