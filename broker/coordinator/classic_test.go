package coordinator

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// player is a member of the classic group g.
type player struct {
	w          *world
	id         string
	instance   *string
	generation int32
	topics     []string
	protocols  []string
	version    int16
}

func (w *world) player() *player {
	return &player{w: w, topics: []string{"a"}, protocols: []string{"range"}, version: 9}
}

func (p *player) static(instance string) *player {
	p.instance = &instance
	return p
}

func (p *player) joinRequest() *kmsg.JoinGroupRequest {
	req := &kmsg.JoinGroupRequest{
		Version: p.version, Group: "g", MemberID: p.id, InstanceID: p.instance, ProtocolType: "consumer",
		SessionTimeoutMillis: int32(session.Milliseconds()), RebalanceTimeoutMillis: int32(rebalance.Milliseconds()),
	}
	for _, name := range p.protocols {
		req.Protocols = append(req.Protocols, kmsg.JoinGroupRequestProtocol{Name: name, Metadata: (&kmsg.ConsumerMemberMetadata{Topics: p.topics}).AppendTo(nil)})
	}
	return req
}

// join gets an id if the member needs one, and returns while its join waits.
func (p *player) join() chan *kmsg.JoinGroupResponse {
	if p.id == "" && p.instance == nil {
		resp := ask[*kmsg.JoinGroupResponse](p.w, p.joinRequest())
		p.w.is(kerr.MemberIDRequired, resp.ErrorCode)
		p.id = resp.MemberID
	}
	return start[*kmsg.JoinGroupResponse](p.w, p.joinRequest())
}

func (p *player) joined(answer chan *kmsg.JoinGroupResponse) *kmsg.JoinGroupResponse {
	p.w.Helper()
	resp := <-answer
	p.w.is(nil, resp.ErrorCode)
	p.id, p.generation = resp.MemberID, resp.Generation
	return resp
}

// sync gives each of the members its own id as its assignment.
func (p *player) sync(members ...*player) chan *kmsg.SyncGroupResponse {
	req := &kmsg.SyncGroupRequest{Version: 4, Group: "g", MemberID: p.id, InstanceID: p.instance, Generation: p.generation}
	for _, m := range members {
		req.GroupAssignment = append(req.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: m.id, MemberAssignment: []byte(m.id)})
	}
	return start[*kmsg.SyncGroupResponse](p.w, req)
}

func (p *player) heartbeat() int16 {
	return ask[*kmsg.HeartbeatResponse](p.w, &kmsg.HeartbeatRequest{Version: 4, Group: "g", MemberID: p.id, InstanceID: p.instance, Generation: p.generation}).ErrorCode
}

// stay sends heartbeats for a time.
func (p *player) stay(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); pass(session / 2) {
		p.heartbeat()
	}
}

func (p *player) commit(offset int64) int16 { return p.w.commit(p.id, p.generation, "a", offset) }

func (p *player) leave() int16 {
	return ask[*kmsg.LeaveGroupResponse](p.w, &kmsg.LeaveGroupRequest{Group: "g", MemberID: p.id}).ErrorCode
}

// generation has all members join. It returns them with their leader first.
func (w *world) generation(members ...*player) []*player {
	w.Helper()
	var answers []chan *kmsg.JoinGroupResponse
	for _, m := range members {
		answers = append(answers, m.join())
	}
	var sorted []*player
	for i, m := range members {
		if resp := m.joined(answers[i]); resp.LeaderID == m.id {
			require.Len(w, resp.Members, len(members))
			sorted = append([]*player{m}, sorted...)
		} else {
			require.Empty(w, resp.Members)
			sorted = append(sorted, m)
		}
	}
	return sorted
}

// stable is generation with an assignment.
func (w *world) stable(members ...*player) []*player {
	w.Helper()
	members = w.generation(members...)
	for _, m := range members {
		resp := <-m.sync(members...)
		w.is(nil, resp.ErrorCode)
		require.Equal(w, m.id, string(resp.MemberAssignment))
	}
	return members
}

func TestFirstGenerationWaitsForMoreMembers(t *testing.T) {
	inWorld(t, func(w *world) {
		began := time.Now()
		a, b := w.player(), w.player()
		first := a.join()
		pass(2 * time.Second)
		second := b.join()
		require.EqualValues(t, 1, a.joined(first).Generation)
		require.EqualValues(t, 1, b.joined(second).Generation)
		require.InDelta(t, 2*time.Second+delay, time.Since(began), float64(tick))
	})
}

func TestOldGenerationsAreFenced(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.stable(w.player())[0]
		old := *a
		b := w.player()
		joining := b.join()
		w.is(kerr.RebalanceInProgress, a.heartbeat())
		w.is(nil, a.commit(1)) // it still has its partitions
		a.joined(a.join())
		b.joined(joining)
		w.is(kerr.RebalanceInProgress, a.commit(2))
		w.is(nil, (<-a.sync(a, b)).ErrorCode)
		w.is(kerr.IllegalGeneration, old.commit(3))
		w.is(kerr.IllegalGeneration, old.heartbeat())
		w.is(kerr.IllegalGeneration, (<-old.sync()).ErrorCode)
		w.is(kerr.UnknownMemberID, w.commit("", -1, "a", 4))
		w.is(kerr.UnknownMemberID, w.commit("stranger", a.generation, "a", 5))
		require.EqualValues(t, 1, w.offset("a"))
	})
}

func TestSilentMembersAreRemoved(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.stable(w.player(), w.player())
		pass(session - time.Second)
		w.is(nil, m[0].heartbeat())
		pass(time.Second + tick)
		w.is(kerr.RebalanceInProgress, m[0].heartbeat())
		w.is(kerr.UnknownMemberID, m[1].commit(1))
		w.stable(m[0])
	})
}

func TestRebalanceTimeoutEndsBothSteps(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.stable(w.player())[0]
		b := w.player()
		joining := b.join()
		a.stay(rebalance - session/2)
		require.Empty(t, joining, "a may still join, and b's session does not run while it waits")
		a.stay(session)
		require.Equal(t, b.id, b.joined(joining).LeaderID)
		w.is(kerr.UnknownMemberID, a.heartbeat())

		b.stay(rebalance) // a leader that never sends the assignment
		w.is(kerr.UnknownMemberID, b.heartbeat())
		require.Equal(t, "classic Empty", w.listed())
	})
}

func TestRejoin(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.stable(w.player(), w.player())
		require.EqualValues(t, 1, m[1].joined(m[1].join()).Generation, "a follower that has lost its answer")
		w.is(nil, m[0].heartbeat())

		m[1].topics = []string{"b"}
		first := m[1].join()
		w.is(kerr.RebalanceInProgress, m[0].heartbeat())
		m = w.stable(m[1], m[0])
		w.is(kerr.RebalanceInProgress, (<-first).ErrorCode)

		m[0].join()
		w.is(kerr.RebalanceInProgress, m[1].heartbeat()) // the leader may have seen more partitions
	})
}

func TestProtocolIsOneThatAllHave(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b, c, d := w.player(), w.player(), w.player(), w.player()
		a.protocols, b.protocols, c.protocols, d.protocols = []string{"own", "x", "y"}, []string{"y", "x", "y"}, []string{"y", "x"}, []string{"own"}
		w.stable(a, b, c)
		require.Equal(t, "y", ask[*kmsg.DescribeGroupsResponse](w, &kmsg.DescribeGroupsRequest{Groups: []string{"g"}}).Groups[0].Protocol)
		w.is(kerr.InconsistentGroupProtocol, ask[*kmsg.JoinGroupResponse](w, d.joinRequest()).ErrorCode)
		other := w.player().joinRequest()
		other.ProtocolType, other.Protocols[0].Name = "connect", "y"
		w.is(kerr.InconsistentGroupProtocol, ask[*kmsg.JoinGroupResponse](w, other).ErrorCode)
		w.is(nil, a.heartbeat())
	})
}

func TestAssignmentIsDurableBeforeAnybodySeesIt(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.generation(w.player(), w.player())
		w.hold()
		early, leader, late := m[1].sync(), m[0].sync(m...), m[1].sync()
		pass(time.Second)
		require.Zero(t, len(early)+len(leader)+len(late))
		w.failover()
		for _, answer := range []chan *kmsg.SyncGroupResponse{early, leader, late} {
			w.is(kerr.NotCoordinator, (<-answer).ErrorCode)
		}
		w.is(kerr.UnknownMemberID, m[0].heartbeat())
	})
}

func TestGenerationOutlivesItsCoordinator(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.stable(w.player(), w.player())
		pass(session - time.Second)
		w.failover()
		w.is(nil, m[0].commit(5))
		require.Equal(t, m[1].id, string((<-m[1].sync()).MemberAssignment))
		m[0].stay(session + time.Second)
		w.is(kerr.UnknownMemberID, m[1].heartbeat())
		w.is(nil, m[0].leave())
		w.failover()
		require.EqualValues(t, 3, w.stable(w.player())[0].generation, "that of the empty group is not used again")
	})
}

func TestStaticMemberComesBackWithoutARebalance(t *testing.T) {
	for _, version := range []int16{5, 9} {
		inWorld(t, func(w *world) {
			m := w.stable(w.player().static("1"), w.player().static("2"))
			next := w.player().static(*m[0].instance)
			next.version = version
			resp := next.joined(next.join())
			require.EqualValues(t, 1, resp.Generation)
			require.Equal(t, version == 9, resp.LeaderID == next.id && resp.SkipAssignment)
			for range 2 {
				require.Equal(t, m[0].id, string((<-next.sync()).MemberAssignment))
				w.is(kerr.FencedInstanceID, m[0].heartbeat())
				w.is(nil, m[1].heartbeat())
				w.failover()
			}
			other := w.player().static(*m[0].instance)
			other.topics = []string{"b"}
			other.join()
			w.is(kerr.RebalanceInProgress, m[1].heartbeat())
		})
	}
}

// The new process knows its id from the answer to its join, before any assignment is stored.
func TestStaticMemberReplacedDuringARebalanceIsNotFencedByAFailover(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.stable(w.player().static("1"), w.player().static("2"))
		joining := m[0].join()
		next := w.player().static(*m[1].instance)
		next.joined(next.join())
		m[0].joined(joining)
		w.failover()
		w.is(kerr.IllegalGeneration, next.heartbeat())
		w.stable(m[0], next)
	})
}

func TestStaticMemberStaysUntilItsSessionEndsOrAnOperatorRemovesIt(t *testing.T) {
	inWorld(t, func(w *world) {
		slow := w.stable(w.player().static("1"))[0]
		b := w.player()
		joining := b.join()
		slow.stay(rebalance)
		require.Len(t, b.joined(joining).Members, 2)
		resp := ask[*kmsg.LeaveGroupResponse](w, &kmsg.LeaveGroupRequest{Version: 5, Group: "g", Members: []kmsg.LeaveGroupRequestMember{
			{InstanceID: new("2")}, {MemberID: "other", InstanceID: new("1")}, {InstanceID: new("1")},
		}})
		w.is(kerr.UnknownMemberID, resp.Members[0].ErrorCode)
		w.is(kerr.FencedInstanceID, resp.Members[1].ErrorCode)
		w.is(nil, resp.Members[2].ErrorCode)
		w.stable(b)
	})
}

func TestUnusedMemberIDDelaysARebalanceForOneSession(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.stable(w.player())[0]
		w.is(kerr.MemberIDRequired, ask[*kmsg.JoinGroupResponse](w, w.player().joinRequest()).ErrorCode)
		began := time.Now()
		w.stable(a)
		require.InDelta(t, session, time.Since(began), float64(tick))
	})
}

func TestRefusedAssignmentStartsARebalance(t *testing.T) {
	inWorld(t, func(w *world) {
		m := w.generation(w.player(), w.player())
		follower := m[1].sync()
		w.set(func() { w.refusal = ErrRefused })
		w.is(kerr.CoordinatorNotAvailable, (<-m[0].sync(m...)).ErrorCode)
		w.is(kerr.RebalanceInProgress, (<-follower).ErrorCode)
		w.set(func() { w.refusal = nil })
		w.stable(m...)
	})
}
