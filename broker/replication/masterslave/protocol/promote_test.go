package protocol

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/replication"
)

// wakes is a group of two joining nodes. Node 1 is empty. Node 2 has messages, and misses the first
// request.
type wakes struct{ awake bool }

func (w *wakes) Ask(_ context.Context, members []replication.Member, _ Request) (all []Reply) {
	for _, m := range members {
		status := Status{Node: m.ID, Members: []int32{1, 2}, Copies: 2, Joining: true}
		reply := Reply{Response: Response{Status: &status}}
		if m.ID == 2 {
			status.LastEpoch, status.End = 2, 1000
			if !w.awake {
				w.awake, reply = true, Reply{Err: errors.New("no answer")}
			}
		}
		all = append(all, reply)
	}
	return all
}

func (*wakes) Rest(context.Context, time.Duration) error { return nil }

// The log of a joining node may be the last copy, also if the node answers late.
func TestForcedPromoteTakesALateJoiningNode(t *testing.T) {
	res, err := Promote(t.Context(), PromoteRequest{Force: true}, []replication.Member{{ID: 1}, {ID: 2}}, &wakes{})
	require.NoError(t, err)
	require.True(t, res.Forced)
	require.EqualValues(t, 2, res.Leader)
}
