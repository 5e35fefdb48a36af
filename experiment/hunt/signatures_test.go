package hunt

import (
	"os"
	"slices"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/findings"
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
	withLog(t, res, "n1", "fill pre blank space\ndledger maxPhyOffsetOfConsumeQueue\n")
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

// Kafka 3 has only the old protocol, so its producers use that with transaction.protocol=auto.
func TestLateRequestIsKnownOnlyIfProducersUsedTheOldProtocol(t *testing.T) {
	known, err := newKnownFailures(nil)
	require.NoError(t, err)
	for protocol, want := range map[int64][]string{histories.TxnProtocolV1: {"kafka-17754"}, histories.TxnProtocolV2: nil} {
		res := new(experiment.Result)
		res.Summary.Target = "kafka"
		res.Summary.Transactions = &judge.TxnSummary{Protocols: []int64{protocol}}
		res.Settings = []report.Setting{{Name: "transaction.protocol", Value: "auto"}}
		addIncident(res, newFinding(checker.AbortedRead, 11, 1)).Cause.Name = "late-request"
		require.ElementsMatch(t, want, known.recognizeAll(res), "protocol %d", protocol)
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

// runWithDroppedFile returns a run in which a power loss at 2 s changes a file. A wipe at 10 s is a
// second episode.
func runWithDroppedFile(file histories.DroppedFile) *experiment.Result {
	return &experiment.Result{History: historyWithDroppedFile(file).History()}
}

func historyWithDroppedFile(file histories.DroppedFile) *histtest.Builder {
	b := histtest.New()
	b.Send(0, 0, 7).OK(0)
	b.At(2 * time.Second).Did(histories.NewInject("power", histories.Event{Strike: 1, Episode: 1, Harm: histories.HarmUnsynced}, "n1"))
	heal := histories.NewHeal("power", 1, "n1")
	heal.Event.Dropped = &histories.Dropped{Files: []histories.DroppedFile{file}}
	b.Did(heal)
	b.At(10 * time.Second).Did(histories.NewInject("wipe", histories.Event{Strike: 2, Episode: 2, Harm: histories.HarmDisk}, "n2"))
	b.Did(histories.NewHeal("wipe", 2, "n2"))
	return b
}

func TestSignatureRequiresEarlierFileDataLoss(t *testing.T) {
	matches := func(file string, visible time.Duration) bool {
		f := natsLoss(detailLaterOffsets, posixPowerLoss)
		f.anomaly.At = int64(visible)
		return f.matches(&findings.Signature{Class: f.Class, Dropped: "*.blk"}, runWithDroppedFile(histories.DroppedFile{Path: file, Bytes: 9}))
	}
	require.True(t, matches("2.blk", time.Minute))
	require.False(t, matches("2.blk", time.Second))
	require.False(t, matches("tav.idx", time.Minute))
}

func TestUnsyncedDirectoryNeedsALostSyncedBlock(t *testing.T) {
	const stream, raft = "data/jetstream/$G/streams/assay-0/msgs/", "data/jetstream/$SYS/_js_/S-R3F-a/msgs/"
	known, err := newKnownFailures([]string{"nats-unsynced-directory"})
	require.NoError(t, err)
	for name, c := range map[string]struct {
		path     string
		synced   int64
		part     int32
		location *judge.Location
		want     bool
	}{
		"a block of the stream":   {stream + "1.blk", 5, 0, located(1000, 12_000), true},
		"a block of the Raft log": {raft + "1.blk", 5, 0, located(1000, 12_000), true},
		"only unsynced data":      {stream + "1.blk", 0, 0, located(1000, 12_000), false},
		"another file":            {stream + "index.db", 5, 0, located(1000, 12_000), false},
		"another partition":       {stream + "1.blk", 5, 1, located(1000, 12_000), false},
		"damage before the fault": {stream + "1.blk", 5, 0, located(500, 1000), false},
		"intact after the fault":  {stream + "1.blk", 5, 0, located(8000, 12_000), false},
	} {
		res := runWithDroppedFile(histories.DroppedFile{Path: c.path, Bytes: 9, Synced: c.synced, Parts: []int32{c.part}})
		for _, class := range []checker.Class{checker.LostWrite, checker.PollSkip, checker.ReplicaDivergence} {
			for _, disk := range []string{"posix", "ext4"} {
				res.Settings = []report.Setting{{Name: "disk", Value: disk}}
				for _, f := range []failure{natsLoss(detailLogStart, posixPowerLoss), natsLoss(detailLaterOffsets, diskFault)} {
					f.Class, f.cause = class, &judge.Cause{Location: c.location}
					require.Equal(t, c.want && disk == "posix", known.newGroup(res, &f).Accepted, "%s on %s: %v", name, disk, f.Symptom)
				}
			}
		}
	}
}

func TestSlowTruncationMustStillBeInProgress(t *testing.T) {
	known, err := newKnownFailures([]string{"nats-slow-truncation"})
	require.NoError(t, err)
	accepted := func(node, loggedAt string, others ...histories.Op) bool {
		b := histtest.New()
		b.Did(histories.NewNote(histories.NoteLags, "n2"))
		for _, note := range others {
			b.Did(note)
		}
		b.At(time.Minute).Recovered("n2 lags")
		log := "[9] 2027/01/01 " + loggedAt + ".000000 [WRN] Expected first catchup entry to be a snapshot\n"
		res := withLog(t, &experiment.Result{History: b.History()}, node, log)
		f := natsLoss(detailNoRecovery, "restart")
		f.Class = checker.Stall
		return known.newGroup(res, &f).Accepted
	}
	require.True(t, accepted("n2", "12:00:57"))
	require.False(t, accepted("n2", "12:00:20"), "the truncation ended, so the stall has another cause")
	require.False(t, accepted("n1", "12:00:57"), "another node lags")
	require.False(t, accepted("n2", "12:00:57", histories.NewNote(histories.NoteAway, "n3")), "another node is down too")
	require.False(t, accepted("n2", "12:00:57", histories.NewNote(histories.NoteUnwell, "n3")), "the leader is unavailable too")
	require.False(t, accepted("n2", "12:00:57", histories.NewNote(histories.NoteUnwell)), "there is no leader")
}

func TestConsequenceStandsForALossOnlyWithoutAFinalRead(t *testing.T) {
	type input struct {
		signature    findings.Signature
		failure      failure
		synced       int64
		hasFinalRead bool
	}
	matches := func(change func(*input)) bool {
		in := input{signature: findings.Signature{Class: checker.LostWrite, Unlinked: "*.blk"}, failure: natsLoss("", posixPowerLoss), synced: 5}
		in.failure.Class = checker.NonmonotonicPoll
		change(&in)
		b := historyWithDroppedFile(histories.DroppedFile{Path: "1.blk", Bytes: 9, Synced: in.synced})
		if in.hasFinalRead {
			b.Whole(0, 7)
		}
		res := &experiment.Result{History: b.History()}
		res.Summary.Incomplete = []string{"1 leader fault caused no failover"}
		res.Summary.Anomalies = []judge.AnomalySummary{{Class: checker.NonmonotonicPoll, FollowsLoss: true}, {Class: checker.Phantom}}
		return in.failure.matches(&in.signature, res)
	}
	require.True(t, matches(func(*input) {}))
	for name, change := range map[string]func(*input){
		"a final read shows no loss":    func(in *input) { in.hasFinalRead = true },
		"no synced data was lost":       func(in *input) { in.synced = 0 },
		"no consequence of a loss":      func(in *input) { in.failure.Class = checker.Phantom },
		"a response contradicts itself": func(in *input) { in.failure.anomaly.Kind = checker.WithinResponse },
		"no partition":                  func(in *input) { in.failure.anomaly.Part = -1 },
		"a signature without evidence":  func(in *input) { in.signature.Unlinked = "" },
	} {
		require.False(t, matches(change), name)
	}
}

func TestOutageStandsForAFailedRecoveryOnlyIfItNeverEnded(t *testing.T) {
	for name, c := range map[string]struct {
		unlinked string
		then     func(*histtest.Builder)
		want     bool
	}{
		"the run is stopped":           {"*.blk", func(*histtest.Builder) {}, true},
		"the recovery fails":           {"*.blk", func(b *histtest.Builder) { b.Recovered("no leader") }, true},
		"another partition works":      {"*.blk", func(b *histtest.Builder) { b.Send(0, 1, 9).OK(0) }, true},
		"a later send succeeds":        {"*.blk", func(b *histtest.Builder) { b.Send(0, 0, 9).OK(1) }, false},
		"the cluster recovers":         {"*.blk", func(b *histtest.Builder) { b.Recovered("") }, false},
		"another file was lost":        {"*.idx", func(*histtest.Builder) {}, false},
		"a signature without evidence": {"", func(*histtest.Builder) {}, false},
	} {
		b := historyWithDroppedFile(histories.DroppedFile{Path: "1.blk", Bytes: 9, Synced: 9})
		f := natsLoss(detailUnavailable, posixPowerLoss)
		f.Class, f.anomaly.Witnesses = checker.Stall, []int64{int64(b.Len())}
		b.Send(0, 0, 8).Fail()
		c.then(b)
		s := findings.Signature{Class: checker.Stall, Detail: []string{detailNoRecovery}, Unlinked: c.unlinked}
		require.Equal(t, c.want, f.matches(&s, &experiment.Result{History: b.History()}), name)
	}
}

func TestKnownLossDoesNotAcceptTheSameSymptomWithoutEvidence(t *testing.T) {
	isAccepted := func(incidents ...[]int32) bool {
		res := natsRunWithLostBlock()
		for _, parts := range incidents {
			var losses []report.Finding
			for _, part := range parts {
				losses = append(losses, report.Finding{Anomaly: checker.Anomaly{Class: checker.LostWrite, Part: part}})
			}
			addIncident(res, losses...).Cause.Location = located(1000, 3000)
		}
		groups := openedBy(t, res, nil, kindSearch, "nats-unsynced-directory")
		require.Len(t, groups, 1, "the losses have one symptom")
		return groups[0].Accepted
	}
	require.True(t, isAccepted([]int32{0}, []int32{0}))
	require.False(t, isAccepted([]int32{0}, []int32{1}))
	require.False(t, isAccepted([]int32{1}, []int32{0}))
	require.False(t, isAccepted([]int32{0, 1}), "one incident in two partitions")
}

func TestStallDoesNotBorrowTheEvidenceOfAnEarlierEpisode(t *testing.T) {
	b := historyWithDroppedFile(histories.DroppedFile{Path: "data/jetstream/$G/streams/a/msgs/1.blk", Bytes: 9, Synced: 9})
	b.At(20 * time.Second).Did(histories.NewInject("kill", histories.Event{Strike: 3, Episode: 3, Traits: histories.Crashes}, "n3"))
	b.Did(histories.NewHeal("kill", 3, "n3"))
	b.At(time.Minute).Recovered("no leader")
	isAccepted := func(intactMS int64) bool {
		res := &experiment.Result{History: b.History()}
		res.Summary.Target, res.Settings = "nats", []report.Setting{{Name: "disk", Value: "posix"}}
		stall := checker.Anomaly{Class: checker.Stall, Part: -1, Witnesses: []int64{res.Recorded().Events.Recovery().Index}}
		addIncident(res, report.Finding{Anomaly: stall}).Cause.Location = located(intactMS, 21_000)
		return openedBy(t, res, nil, kindSearch, "nats-unsynced-directory")[0].Accepted
	}
	require.True(t, isAccepted(1000))
	require.False(t, isAccepted(19_000))
}

func TestDroppedFileMustMatterToThePartition(t *testing.T) {
	matches := func(file histories.DroppedFile) bool {
		f := natsLoss(detailLogStart, posixPowerLoss)
		file.Path, file.Bytes = "1.blk", 9
		return f.matches(&findings.Signature{Class: f.Class, Dropped: "*.blk"}, runWithDroppedFile(file))
	}
	require.True(t, matches(histories.DroppedFile{}), "a file that all partitions share")
	require.True(t, matches(histories.DroppedFile{Parts: []int32{0}}))
	require.False(t, matches(histories.DroppedFile{Parts: []int32{1}}))
	require.False(t, matches(histories.DroppedFile{Unrelated: true}))

	stall := natsLoss(detailNoRecovery, posixPowerLoss)
	stall.Class, stall.anomaly.Part = checker.Stall, -1
	res := runWithDroppedFile(histories.DroppedFile{Path: "a.so", Bytes: 9, Unrelated: true})
	require.True(t, stall.matches(&findings.Signature{Class: checker.Stall, Dropped: "*.so"}, res), "a server may need any file to start")
}

// natsRunWithLostBlock returns a run with the evidence of nats-unsynced-directory in partition 0.
func natsRunWithLostBlock() *experiment.Result {
	res := runWithDroppedFile(histories.DroppedFile{Path: "data/jetstream/$G/streams/a/msgs/1.blk", Bytes: 9, Synced: 9, Parts: []int32{0}})
	res.Summary.Target, res.Settings = "nats", []report.Setting{{Name: "disk", Value: "posix"}}
	return res
}

func hasUnacceptedGroup(t *testing.T, res *experiment.Result, accept ...string) bool {
	return slices.ContainsFunc(openedBy(t, res, nil, kindSearch, accept...), func(g *Group) bool { return !g.Accepted })
}

func TestMinorityCauseNeedsTheEvidenceInEveryPartition(t *testing.T) {
	loss := func(part int32, causeName string) report.Finding {
		return report.Finding{Anomaly: checker.Anomaly{Class: checker.LostWrite, Part: part}, CauseName: causeName}
	}
	for part, want := range []bool{false, true} {
		res := natsRunWithLostBlock()
		inc := addIncident(res, loss(0, "cut-off"), loss(0, cause.NotKnown), loss(int32(part), cause.NotKnown))
		inc.Cause.Name, inc.Cause.Location = "cut-off", located(1000, 3000)
		require.Equal(t, want, hasUnacceptedGroup(t, res, independentFailures(res)[0].id(), "nats-unsynced-directory"), part)
	}
}

// withLog gives a run, which began at 12:00:00, the log of one node.
func withLog(t *testing.T, res *experiment.Result, node, log string) *experiment.Result {
	res.Summary.Run = t.TempDir()
	require.NoError(t, os.CopyFS(res.Summary.Run, fstest.MapFS{
		"manifest.json":          {Data: []byte(`{"start":"2027-01-01T12:00:00Z"}`)},
		"history.jsonl":          {},
		"nodes/" + node + ".log": {Data: []byte(log)},
	}))
	return res
}

// A power loss at 2 s hits n1, and a fault at 10 s leaves n2 running. The damage is on n3.
func TestLogLineMustBeEvidenceOfTheFirstDamage(t *testing.T) {
	for name, c := range map[string]struct {
		node, loggedAt string
		location       *judge.Location
		since, during  bool
	}{
		"in the period":              {"n1", "2027-01-01 12:00:11.000", located(8000, 12_000), true, false},
		"an earlier episode":         {"n3", "2027-01-01 12:00:03.000", located(8000, 12_000), false, true},
		"soon after it":              {"n3", "2027-01-01 12:00:15.000", located(1000, 12_000), true, false},
		"a node left running":        {"n2", "2027-01-01 12:00:15.000", located(1000, 12_000), true, false},
		"another node":               {"n1", "2027-01-01 12:00:15.000", located(1000, 12_000), false, false},
		"long after it":              {"n3", "2027-01-01 12:00:30.000", located(1000, 12_000), false, false},
		"after the next fault":       {"n3", "2027-01-01 12:00:11.000", located(2500, 4000), false, false},
		"no time":                    {"n3", "", located(8000, 12_000), true, false},
		"no time, and a later fault": {"n3", "", located(2500, 4000), false, false},
	} {
		res := withLog(t, runWithDroppedFile(histories.DroppedFile{}), c.node, c.loggedAt+" WARN truncated\n")
		res.History[2].Event.Traits = histories.Crashes
		res.History[4].Event.Traits = histories.DelaysNetwork
		f := natsLoss(detailLogStart, diskFault)
		f.cause, f.anomaly.Witnesses = &judge.Cause{Location: c.location}, []int64{1, 4}
		c.location.Nodes = []string{"n3"}
		require.Equal(t, c.since, f.matches(&findings.Signature{Class: f.Class, Log: "truncated"}, res), name)
		require.Equal(t, c.during, f.matches(&findings.Signature{Class: f.Class, LogDuring: "truncated"}, res), name)
	}
}

// Only the last operation shows the duplicate, which has no location of its own.
func TestLateWitnessBorrowsNoLaterFault(t *testing.T) {
	for damagedMS, want := range map[int64]string{3000: "restart", 21_000: powerLoss} {
		res := killThenPowerLoss()
		duplicate := report.Finding{Anomaly: checker.Anomaly{Class: checker.Duplicate, Witnesses: []int64{3}}}
		addIncident(res, newFinding(checker.LostWrite, 10, 0), duplicate).Cause.Location = located(1000, damagedMS)
		f := independentFailures(res)[1]
		require.Equal(t, want, f.faultType)
		require.Equal(t, disksAffected, f.After, "the released ID")
	}
}

func TestMasterThatDropsOneOfTwoSlavesAcksAlone(t *testing.T) {
	known, err := newKnownFailures([]string{"rocketmq-acks-alone"})
	require.NoError(t, err)
	b := histtest.New()
	b.At(2*time.Second).Inject("partition", "n1")
	b.At(5*time.Second).Send(0, 0, 7).On("n1").OK(0)
	for sets, want := range map[string]bool{"[1, 2, 3], newSyncStateSet:[2, 3]": true, "[1, 2], newSyncStateSet:[1, 2, 3]": false} {
		log := "2027-01-01 12:00:04.000 ERROR Error happen when change SyncStateSet, oldSyncStateSet:" + sets + "\n"
		res := withLog(t, &experiment.Result{History: b.History()}, "n1", log)
		res.Summary.Version = "5.5.0"
		f := natsLoss(detailLaterOffsets, "no-restart")
		f.Target, f.Mode, f.anomaly.Values = "rocketmq", "controller", []int64{7}
		require.Equal(t, want, known.newGroup(res, &f).Accepted, sets)
	}
}

func TestLineBeforeAnAckNeedsItsNodeAndOrder(t *testing.T) {
	b := histtest.New()
	b.At(2*time.Second).Inject("partition", "n1")
	b.At(5*time.Second).Send(0, 0, 7).On("n1").OK(0)
	b.At(9*time.Second).Send(1, 0, 8).On("n2").OK(0)
	line := func(second, text string) string { return "2027-01-01 12:00:" + second + " INFO " + text + "\n" }
	shrunk := line("04.000", "set is [1]")
	for name, c := range map[string]struct {
		node, log string
		want      bool
	}{
		"never accepted":              {"n1", shrunk, true},
		"dated slightly late":         {"n1", line("05.100", "set is [1]"), true},
		"an earlier one was accepted": {"n1", line("03.000", "set is [1]") + line("03.100", "accepted") + shrunk, true},
		"accepted in a later term":    {"n1", shrunk + line("20.000", "accepted"), true},
		"accepted before the ack":     {"n1", shrunk + line("04.100", "accepted"), false},
		"accepted after the ack":      {"n1", shrunk + line("06.000", "accepted"), false},
		"another node":                {"n2", shrunk, false},
		"another line":                {"n1", line("04.000", "set is [1, 2]"), false},
		"before the fault":            {"n1", line("01.000", "set is [1]"), false},
		"after the ack":               {"n1", line("06.000", "set is [1]"), false},
	} {
		res := withLog(t, &experiment.Result{History: b.History()}, c.node, c.log)
		f := natsLoss(detailLaterOffsets, "no-restart")
		f.anomaly.Values, f.anomaly.At = []int64{7}, int64(time.Minute)
		s := findings.Signature{Class: f.Class, LogBeforeAck: `set is \[\d+\]`, NotFollowedBy: "accepted"}
		require.Equal(t, c.want, f.matches(&s, res), name)
		f.anomaly.Values = []int64{7, 8}
		require.False(t, f.matches(&s, res), "%s: the line does not precede both acknowledgements", name)
	}
}

// n1 acknowledges message 7 at offset 5, n2 replaces it, and n1 crashes as a follower.
func TestTruncatedTailNeedsEveryStep(t *testing.T) {
	type input struct {
		replacedAt, end, epoch int64
		isr                    []string
		traits                 histories.Traits
		value, offset          int64 // of the anomaly
		read                   int64 // at offset 5, after the crash
		lastLeader             string
	}
	matches := func(change func(*input)) bool {
		in := input{replacedAt: 5, end: 4, epoch: 2, isr: []string{"n2"}, traits: histories.Crashes, value: 8, offset: 5, read: 7, lastLeader: "n1"}
		change(&in)
		b, leaderEpoch := histtest.New(), int64(2)
		b.At(time.Second).Send(0, 0, 7).On("n1").OK(5)
		b.At(3 * time.Second).Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{{
			Asked: 3e9, Answered: 3e9, Leader: "n2", Epoch: &leaderEpoch, ISR: in.isr,
			Logs: []histories.ReplicaLog{{Node: "n1", End: in.end, Epoch: &in.epoch}},
		}}}))
		b.At(4 * time.Second).Did(histories.NewInject("fault", histories.Event{Strike: 1, Traits: in.traits}, "n1"))
		b.Send(1, 0, 8).On("n2").OK(in.replacedAt)
		b.Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{{Asked: 9e9, Answered: 9e9, Leader: in.lastLeader}}}))
		b.Poll(2, 0, 5).On("n1").OK(6, histories.Message{Offset: 5, Value: in.read})
		f := natsLoss(detailLaterOffsets, "restart")
		f.anomaly.Values, f.anomaly.Offsets, f.anomaly.At = []int64{in.value}, []int64{in.offset}, int64(time.Minute)
		return f.matches(&findings.Signature{Class: f.Class, TruncatedTail: true}, &experiment.Result{History: b.History()})
	}
	require.True(t, matches(func(*input) {}))
	require.True(t, matches(func(in *input) { in.epoch, in.isr = 1, []string{"n1", "n2"} }), "only the ISR shows the rejoin")
	for name, change := range map[string]func(*input){
		"no crash":                      func(in *input) { in.traits = histories.ShiftsClock },
		"nothing was replaced":          func(in *input) { in.replacedAt = 6 },
		"the tail was overwritten":      func(in *input) { in.end, in.offset = 6, 6 },
		"it had not rejoined":           func(in *input) { in.epoch = 1 },
		"the replicated log is damaged": func(in *input) { in.offset = 2 },
		"it never led again":            func(in *input) { in.lastLeader = "n2" },
		"the tail did not return":       func(in *input) { in.read = 8 },
		"the truncation lost a message": func(in *input) { in.value = 7 },
	} {
		require.False(t, matches(change), name)
	}
}
