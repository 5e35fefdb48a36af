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

// deposed is a group of three, of which only node 1 answers at first. Its answer to the order to
// lead is lost. Before the next one, the others return, and somebody promotes it again.
type deposed struct{ told int }

func (d *deposed) Ask(_ context.Context, members []replication.Member, req Request) (all []Reply) {
	if req.Op == OpLead {
		switch d.told++; d.told {
		case 1:
			return []Reply{{Err: errors.New("no answer")}}
		case 2:
			return []Reply{{Response: Response{Error: ErrRecorded.Error(), Refused: true}}}
		}
	}
	for _, m := range members {
		reply := Reply{Response: Response{Status: &Status{Node: m.ID, Members: []int32{1, 2, 3}, Copies: 2}}}
		if m.ID != 1 && d.told == 0 {
			reply = Reply{Err: errors.New("no answer")}
		}
		all = append(all, reply)
	}
	return all
}

func (*deposed) Rest(context.Context, time.Duration) error { return nil }

// The forced leader may have made the others cut off messages. A second attempt would find equal
// logs, and call the promote safe (swarm seed 522822).
func TestForcedPromoteThatMayHaveLedIsNotSafe(t *testing.T) {
	res, err := Promote(t.Context(), PromoteRequest{Force: true}, []replication.Member{{ID: 1}, {ID: 2}, {ID: 3}}, &deposed{})
	require.False(t, res.Safe)
	require.True(t, res.Forced)
	require.ErrorContains(t, err, "may have led")
	require.ErrorContains(t, err, "messages may be lost")
}
