package copies

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/internal/records/disktrace"
)

const sec = time.Second

var (
	twoSynced  = Checker{Acked: Requirement{2, 2, 2}}
	twoWritten = Checker{Acked: Requirement{2, 2, 0}}
	twoCopies  = Checker{Acked: Requirement{2, 0, 0}}
)

// Records of a disk, with times in seconds. File 1 is the log, 2 another file, and 3 an index of Kafka.
const (
	inTime   = "11 write 1 7; 12 sync 1"
	lateSync = "11 write 1 7; 22 sync 1"
	late     = "21 write 1 7; 22 sync 1"
)

// scene is a run of two nodes. By default, message 7 is sent at 10 s, and n1 acknowledges it at 20 s.
type scene struct {
	Checker
	n1, n2     string   // "" leaves the node out of the trace
	db         string   // an auxiliary node
	removed    []string // further nodes, whose disks stay idle
	clockError time.Duration
	ops        func(b *histtest.Builder)
}

func ack(b *histtest.Builder, p *histtest.Pending) {
	b.At(20 * sec)
	p.On("n1").OK(0)
}

func (s scene) check(t *testing.T) checker.Result {
	b := histtest.New()
	b.Did(histories.NewGroupNote(0, "n1", "n2"))
	if s.ops == nil {
		ack(b, b.At(10*sec).Send(0, 0, 7))
	} else {
		s.ops(b)
	}
	var stored bytes.Buffer
	w := disktrace.NewWriter(&stored, int64(s.clockError))
	byNode := map[string]string{"n1": s.n1, "n2": s.n2, "db": s.db}
	for _, node := range s.removed {
		byNode[node] = "11 alive 0"
	}
	for node, records := range byNode {
		if records == "" {
			continue
		}
		records = `0 open 0; 0 file 1 "log"; 0 file 2 "wal"; 0 file 3 "t-0/00000000000000000000.index"; ` + records + "; 99 close 0"
		for record := range strings.SplitSeq(records, "; ") {
			at, rest, _ := strings.Cut(record, " ")
			seconds, err := strconv.Atoi(at)
			require.NoError(t, err)
			require.NoError(t, w.Import(strings.NewReader(fmt.Sprintln(int64(seconds)*int64(sec), "-", rest)), node, 0))
		}
	}
	require.NoError(t, w.Close())
	trace := disktrace.Read(&stored)
	require.Empty(t, trace.Problem)
	run := recorded.Of(b.History())
	disktrace.Attach(run, trace)
	return s.Check(t.Context(), run)
}

// faultOnN2 injects and heals a fault at 15 s, between the request and its response.
func faultOnN2(harm histories.Harm) func(*histtest.Builder) {
	return func(b *histtest.Builder) {
		send := b.At(10*sec).Send(0, 0, 7)
		b.At(15 * sec).Did(histories.NewInject("f", histories.Event{Strike: 1, Harm: harm, Traits: histories.Crashes}, "n2"))
		heal := histories.NewHeal("f", 1, "n2")
		heal.Effect = "seen"
		b.Did(heal)
		ack(b, send)
	}
}

func TestCountsTheCopiesThatOutliveAFault(t *testing.T) {
	for name, s := range map[string]scene{
		"synced before a power loss": {n2: inTime + "; 15 reset 0", ops: faultOnN2(histories.HarmUnsynced)},
		"copied again after a wipe":  {n2: inTime + "; 15 reset 0; 16 write 1 7; 17 sync 1", ops: faultOnN2(histories.HarmDisk)},
	} {
		s.Checker, s.n1 = twoSynced, inTime
		want := checker.Acknowledgements{Total: 1, Measured: 1, MinWritten: new(2), MinSynced: new(2)}
		require.Equal(t, want, s.check(t).Acknowledgements, name)
	}
}

func TestRequirementFitsTheGroup(t *testing.T) {
	larger := scene{Checker: Checker{Acked: Requirement{1, 1, 1}, AckedIn: map[int]Requirement{0: {2, 2, 2}}}, n1: inTime, n2: late}
	require.Len(t, larger.check(t).Anomalies, 1)
	smaller := scene{Checker: Checker{Acked: Requirement{3, 3, 3}}, n1: inTime, n2: inTime}
	require.Empty(t, smaller.check(t).Anomalies)
}

func TestObserverCopiesDoNotCount(t *testing.T) {
	for n2, early := range map[string]int64{inTime: 0, lateSync: 1} {
		s := scene{Checker: Checker{Acked: Requirement{2, 2, 2}, Observers: []string{"db"}}, n1: inTime, n2: n2, db: inTime}
		s.ops = func(b *histtest.Builder) {
			b.Did(histories.NewGroupNote(0, "n1", "n2", "db"))
			ack(b, b.At(10*sec).Send(0, 0, 7))
		}
		require.Equal(t, early, s.check(t).Acknowledgements.Early)
	}
}

func TestOnlyAMajorityShrinksBelowTheRemainingMembers(t *testing.T) {
	for ofVoters, early := range map[bool]int64{true: 0, false: 1} {
		s := scene{Checker: Checker{Acked: Requirement{3, 3, 3}, OfVoters: ofVoters}, n1: inTime, n2: inTime, db: late}
		s.Removals = []Removal{{Node: "n4", Until: histories.Never}, {Node: "n5", Until: histories.Never}}
		s.ops = func(b *histtest.Builder) {
			b.Did(histories.NewGroupNote(0, "n1", "n2", "db", "n4", "n5"))
			ack(b, b.At(10*sec).Send(0, 0, 7))
		}
		s.removed = []string{"n4", "n5"}
		require.Equal(t, early, s.check(t).Acknowledgements.Early)
	}
}

func TestMeasures(t *testing.T) {
	for want, s := range map[string]scene{
		"written on at least 2 nodes and synced on at least 2": {Checker: twoSynced, n1: inTime, n2: inTime},
		"written on at least 2 nodes and synced on at least 0": {Checker: twoWritten, n1: lateSync, n2: lateSync},
		"written on at least 1 node and synced on at least 1":  {n1: inTime, n2: late},
		"synced on at least 1 node (writes to mapped files are not measured)": {
			Checker: twoWritten, n1: "11 mapped 1 7; 12 sync 1", n2: "21 mapped 1 7",
		},
	} {
		r := s.check(t)
		require.Equal(t, checker.Valid, r.Verdict, want)
		require.Equal(t, "when acknowledged, 1 message was "+want, r.Acknowledgements.String())
	}
}

func put(b *histtest.Builder) { ack(b, b.At(10*sec).Put(0, 1, 7)) }

func TestProvesEarlyAcks(t *testing.T) {
	for kind, scenes := range map[checker.Kind]map[string]scene{
		checker.NotSynced: {
			"a late sync":                 {Checker: twoSynced, n1: inTime, n2: lateSync},
			"only the follower synced":    {Checker: Checker{Acked: Requirement{1, 1, 1}, OnLeader: true}, n1: lateSync, n2: inTime},
			"only the brokers synced":     {Checker: Checker{Acked: Requirement{1, 1, 1}, Auxiliary: true}, n1: inTime, n2: inTime, db: lateSync},
			"a failed sync":               {Checker: twoSynced, n1: inTime, n2: "11 write 1 7; 12 sync-failed 1"},
			"a sync of the previous one":  {Checker: twoSynced, n1: inTime, n2: "9 write 1 6; 12 write 1 7; 13 sync 1 1"},
			"a sync of older data":        {Checker: twoSynced, n1: inTime, n2: "9 write 2; 11 write 1 7; 12 sync 2"},
			"a mapped file without msync": {Checker: twoSynced, n1: inTime, n2: "21 mapped 1 7"},
			"an encrypted register":       {Checker: twoSynced, n1: "11 write 1; 12 sync 1", n2: "11 write 1; 22 sync 1", ops: put},
			"beyond the clock error":      {Checker: twoSynced, n1: inTime, n2: lateSync, clockError: sec},
		},
		checker.NotWritten: {
			"a late write":            {Checker: twoWritten, n1: inTime, n2: late},
			"after other messages":    {Checker: twoWritten, n1: inTime, n2: "9 write 1 6; " + late, ops: put},
			"only an index is mapped": {Checker: twoWritten, n1: inTime, n2: late + "; 23 mapped 3"},
		},
	} {
		for name, s := range scenes {
			r := s.check(t)
			require.Len(t, r.Anomalies, 1, name)
			require.Equal(t, kind, r.Anomalies[0].Kind, name)
			require.Equal(t, []int64{7}, r.Anomalies[0].Values, name)
			require.Equal(t, int64(1), r.Acknowledgements.Early, name)
		}
	}
}

func TestAccusesOnlyOnProof(t *testing.T) {
	for why, scenes := range map[doubt]map[string]scene{
		mappedFile: {
			"a mapped, compressed log":        {Checker: twoWritten, n1: inTime, n2: late + "; 23 mapped 2"},
			"a replica that never wrote back": {Checker: twoWritten, n1: inTime + "; 23 mapped 2", n2: "11 alive 0"},
		},
		onNonMember: {"a node that may have joined": {Checker: twoSynced, n1: inTime, n2: late, db: inTime}},
		inMemory: {
			"replication into memory": {Checker: twoCopies, n1: inTime, n2: late},
		},
		otherEncoding: {
			"a compressed log beside a plain store": {Checker: twoSynced, n1: inTime, n2: "11 write 2; 12 sync 2; " + late},
			"a partly compressed log":               {Checker: twoSynced, n1: inTime, n2: "11 write 2 6; 12 sync 2; " + late},
			"both in one file":                      {Checker: twoSynced, n1: inTime, n2: "11 write 1; 12 sync 1; " + late},
			"a message in a file's name":            {Checker: twoSynced, n1: inTime, n2: "12 sync-dir 0; " + late},
			// The write with message 6 also has the changed bytes of 7, or its halves around a block's header.
			"a message is whole only in a later record": {Checker: twoSynced, n1: inTime, n2: "11 write 1 6; 12 sync 1; " + late, ops: put},
			"the same without syncs":                    {Checker: twoWritten, n1: inTime, n2: "11 write 1 6; " + late, ops: put},
		},
		storedEarlier: {"an unrecorded first attempt": {Checker: twoSynced, n1: "1 write 1 7; 2 sync 1; " + late, n2: "1 write 2; 2 sync 2"}},
		maybeLost: {
			"a power loss":           {Checker: twoSynced, n1: inTime, n2: "11 write 1 7; 12 reset 0"},
			"an unsynced, lost copy": {Checker: twoWritten, n1: inTime, n2: "11 write 1 7; 15 reset 0", ops: faultOnN2(histories.HarmUnsynced)},
			"a wiped copy":           {Checker: twoSynced, n1: inTime, n2: inTime + "; 15 reset 0", ops: faultOnN2(histories.HarmDisk)},
		},
		uncertainClock: {"a remote engine": {Checker: twoSynced, n1: inTime, n2: lateSync, clockError: 3 * sec}},
		missedSyncs:    {"syncfs": {Checker: twoSynced, n1: inTime, n2: `1 blind 0 "no seccomp"; ` + lateSync}},
		traceGap: {
			"a node without a trace": {Checker: twoSynced, n1: inTime},
			"a killed recorder":      {Checker: twoSynced, n1: inTime, n2: "11 write 1 7; 30 open 0"},
		},
		unrecognized: {"encryption": {Checker: twoSynced, n1: "11 write 1; 12 sync 1", n2: "11 write 1; 12 sync 1"}},
	} {
		for name, s := range scenes {
			r := s.check(t)
			require.Equal(t, checker.Valid, r.Verdict, name)
			want := checker.Acknowledgements{Total: 1, Reason: doubtTexts[why]}
			if why == otherEncoding {
				want.Unconfirmed = 1
			}
			require.Equal(t, want, r.Acknowledgements, name)
		}
	}
}

func TestUnusedDisksAreNotMeasured(t *testing.T) {
	r := scene{Checker: twoSynced, n1: "11 write 2", n2: "11 write 2", ops: func(b *histtest.Builder) {
		put(b)
		b.Did(histories.NewNote(histories.NoteDiskUnused, "n1", "n2"))
	}}.check(t)
	require.Equal(t, "copies not measured: "+disksUnused, r.Acknowledgements.String())
}

func TestRetryCountsFromTheFirstAttempt(t *testing.T) {
	r := scene{Checker: twoSynced, n1: "2 write 1; 3 sync 1", n2: "2 write 1; 3 sync 1", ops: func(b *histtest.Builder) {
		b.At(sec).Enqueue(1, 7).Info()
		ack(b, b.At(10*sec).Enqueue(0, 7))
	}}.check(t)
	require.Equal(t, checker.Acknowledgements{Total: 1, Reason: doubtTexts[unrecognized]}, r.Acknowledgements)
}

func TestWeakAckClaimsNoCopies(t *testing.T) {
	r := scene{Checker: twoSynced, n1: late, n2: late, ops: func(b *histtest.Builder) { b.Send(0, 0, 7).Weak(0) }}.check(t)
	require.Equal(t, checker.Acknowledgements{Reason: nothingAcknowledged}, r.Acknowledgements)
}

func TestEarlyRead(t *testing.T) {
	s := scene{Checker: twoSynced, n1: inTime, n2: "11 write 1 7; 18 sync 1", ops: func(b *histtest.Builder) {
		send := b.At(10*sec).Send(0, 0, 7)
		b.At(15*sec).Poll(1, 0, 0).On("n1").OK(1, histtest.Msgs(0, 7)...)
		ack(b, send)
	}}
	require.Empty(t, s.check(t).Anomalies, "the guarantee says nothing about reads")
	s.Visible = s.Acked
	r := s.check(t)
	require.Len(t, r.Anomalies, 1)
	require.Contains(t, r.Anomalies[0].Explanation, "served to a consumer by n1")
	require.Equal(t, []int64{0, 1}, []int64{r.Acknowledgements.Early, r.Acknowledgements.EarlyReads})
}

func TestRemovedMemberShrinksTheQuorum(t *testing.T) {
	for until, early := range map[time.Duration]int64{9 * sec: 1, 11 * sec: 0} {
		s := scene{Checker: twoSynced, n1: inTime, n2: late}
		s.Removals = []Removal{{Node: "n2", Until: int64(until)}}
		require.Equal(t, early, s.check(t).Acknowledgements.Early)
	}
}

func TestIsolation(t *testing.T) {
	const cut, crash = histories.CutsNetwork, histories.Crashes
	for name, tt := range map[string]struct {
		traits           histories.Traits
		nodes, responder string
		from, to         int64 // seconds
		ignore, early    bool
	}{
		"an isolated leader":        {cut, "n1", "n1", 5, 25, false, true},
		"dead followers":            {crash, "n2,n3", "n1", 5, 25, false, true},
		"no node has a quorum":      {cut, "n2,n3", "", 5, 25, false, true},
		"one dead follower":         {crash, "n2", "n1", 5, 25, false, false},
		"sent before the fault":     {cut, "n1", "n1", 11, 25, false, false},
		"acknowledged after it":     {cut, "n1", "n1", 5, 19, false, false},
		"an unknown responder":      {cut, "n1", "", 5, 25, false, false},
		"the client tried another":  {crash, "n1", "n1", 5, 25, false, false},
		"a script may not have cut": {cut, "n1", "n1", 5, 25, true, false},
	} {
		b := histtest.New()
		b.Did(histories.NewGroupNote(0, "n1", "n2", "n3"))
		b.Did(histories.NewInject("f", histories.Event{Strike: 1, Harm: histories.HarmNone, Traits: tt.traits}, tt.nodes))
		send := b.At(10*sec).Send(0, 0, 7).On(tt.responder)
		b.At(20 * sec)
		send.OK(0)
		heal := histories.NewHeal("f", 1, tt.nodes)
		heal.Effect, heal.Event.Apart = "seen", &histories.Apart{From: tt.from * int64(sec), To: tt.to * int64(sec)}
		b.At(30 * sec).Did(heal)
		r := Checker{Acked: twoCopies.Acked, IgnoreFaults: tt.ignore}.Check(t.Context(), b.History())
		require.Equal(t, tt.early, len(r.Anomalies) == 1 && r.Anomalies[0].Kind == checker.NotReplicated, name)
		require.Zero(t, r.Acknowledgements.Measured, name)
		if name == "an isolated leader" {
			requireRedirectNeedsAnotherLeader(t, b.History())
		}
	}
}

func requireRedirectNeedsAnotherLeader(t *testing.T, isolated histories.History) {
	for leader, early := range map[string]int{"n1": 1, "n2": 0} {
		run := recorded.Of(isolated)
		run.Events.Observations = map[int32][]histories.Observation{0: {{Asked: int64(21 * sec), Leader: leader}}}
		require.Len(t, Checker{Acked: twoCopies.Acked, MayRedirect: true}.Check(t.Context(), run).Anomalies, early, leader)
	}
}

func TestConfirmedRemovalMustBeSynced(t *testing.T) {
	const stored = "1 write 1 7; 2 sync 1; "
	for name, c := range map[string]struct {
		n1        string // the message is dequeued from 10 s to 20 s
		outcome   histories.Type
		isDurable bool
		early     int
	}{
		"synced":                 {stored + "11 write 1; 12 sync 1", histories.OK, true, 0},
		"synced late":            {stored + "11 write 1; 22 sync 1", histories.OK, true, 1},
		"never written":          {stored + "11 alive 0", histories.OK, true, 1},
		"its file was deleted":   {stored + "11 delete 1; 12 sync-dir 0", histories.OK, true, 0},
		"its file was truncated": {stored + "11 truncate 1 7; 12 sync 1", histories.OK, true, 0},
		"not confirmed":          {stored + "11 write 1; 22 sync 1", histories.Weak, true, 0},
		"not promised":           {stored + "11 write 1; 22 sync 1", histories.OK, false, 0},
	} {
		s := scene{Checker: Checker{Acked: Requirement{1, 1, 1}, DurableDequeues: c.isDurable}, n1: c.n1, n2: "11 alive 0"}
		s.ops = func(b *histtest.Builder) {
			enqueue := b.Enqueue(0, 7)
			b.At(3 * sec)
			enqueue.On("n1").Done()
			dequeue := b.At(10 * sec).Dequeue(1)
			b.At(20 * sec)
			dequeue.On("n1").Got(7)
			b.History()[b.Len()-1].Type = c.outcome
		}
		found := s.check(t).Anomalies
		require.Len(t, found, c.early, name)
		for _, a := range found {
			require.Equal(t, checker.NotSynced, a.Kind)
			require.Contains(t, a.Explanation, "the removal of message 7 was confirmed by n1 at 20.0s, when no node had synced it")
		}
	}
}
