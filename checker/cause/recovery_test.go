package cause_test

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// onDisk adds a record about n1's file to the trace.
func (r *raftRun) onDisk(at float64, kind disktrace.Kind, values ...int64) {
	r.disk = append(r.disk, disktrace.Record{Time: int64(seconds(at)), Node: "n1", Kind: kind, File: 1, Numbers: values})
}

// failSync has n1 write a record that it cannot sync.
func (r *raftRun) failSync(from, to float64) {
	heal := r.inject(from, "fsync", "n1")
	r.onDisk(from, disktrace.KindWrite)
	r.onDisk(from, disktrace.KindSyncFailed)
	heal(to)
}

func stepsOf(c *judge.Cause) (texts []string) {
	for _, s := range slices.Concat(c.Location.Events, c.Location.KeySteps) {
		texts = append(texts, s.Text)
	}
	return texts
}

func TestTruncationAfterAFailedSync(t *testing.T) {
	r := newQueueRun("n1")
	r.failSync(0.5, 0.8)
	lost := r.enqueueStored(1, "n1", 2, true)
	r.inject(2, "power", "n1")(3)
	r.onDisk(2.9, disktrace.KindTruncate, lost...)
	r.serve(4, "n1")
	c := r.incidents(t, "n1")[0].Cause
	require.Equal(t, cause.LostInRecovery, c.Name, c.Text)
	require.Subset(t, stepsOf(&c), []string{
		"fsync calls on n1 began to fail (fsync, for 0.3 s)", "n1 lost power (power, for 1.0 s)", "n1 truncated log, which removed 1",
	})
	examples, err := os.ReadFile("../../cli/explain_causes.yaml")
	require.NoError(t, err)
	require.Contains(t, strings.Join(strings.Fields(string(examples)), " "), c.Text)
}

// In each case, n1 is down from 2 s to 3 s.
func TestLossesInTheRecoveryOfAQueue(t *testing.T) {
	remove := func(fault string, at float64, kind disktrace.Kind) func(*queueRun) {
		return func(r *queueRun) {
			r.onDisk(at, kind, r.enqueueStored(1, "n1", 2, true)...)
			r.inject(2, fault, "n1")(3)
			r.serve(4, "n1")
		}
	}
	// backlog loses the selected ones of 40 waiting messages, in a run that delivers others without a restart.
	backlog := func(others int, isLost func(int64) bool) func(*queueRun) {
		return func(r *queueRun) {
			waiting := r.enqueue(1, "n1", 40)
			r.onDisk(1.5, disktrace.KindWrite, slices.Clone(waiting)...)
			r.onDisk(1.5, disktrace.KindSync)
			r.inject(2, "power", "n1")(3)
			r.dequeue(4, "n1", slices.DeleteFunc(waiting, isLost)...)
			r.dequeue(6, "n1", r.enqueueStored(5, "n1", others, true)...)
		}
	}
	everyTenth := func(value int64) bool { return value%10 == 0 }
	for name, c := range map[string]queueCase{
		"a truncation":       {remove("power", 2.9, disktrace.KindTruncate), cause.LostInRecovery, "truncated them at 2.9 s, and restarted without them by 4.0 s"},
		"a deletion":         {remove("kill", 2.9, disktrace.KindDelete), cause.LostInRecovery, "was killed at 2.0 s after they were synced, deleted their file at 2.9 s"},
		"an overwrite":       {remove("power", 2.9, disktrace.KindOverwrite), cause.LostInRecovery, "overwrote them at 2.9 s"},
		"a later compaction": {remove("power", 9, disktrace.KindDelete), cause.LostInRecovery, "after they were synced, and restarted without them"},
		"skipped records":    {backlog(100, everyTenth), cause.LostInRecovery, "4 messages were lost"},
		"a message that was sent during the heal": {func(r *queueRun) {
			heal := r.inject(2, "kill", "n1")
			r.enqueueStored(2.9, "n1", 1, true)
			heal(3)
			r.enqueueStored(4, "n1", 1, true)
			r.inject(5, "kill", "n1")(6)
			r.serve(7, "n1")
		}, cause.LostInRecovery, "from 2.9 s to 4.0 s, was killed at 5.0 s after they were synced"},

		"a compaction before the crash":           {remove("power", 1.5, disktrace.KindDelete), cause.NotKnown, ""},
		"a compaction during a shutdown":          {remove("restart", 2.1, disktrace.KindDelete), cause.NotKnown, ""},
		"too few others to rule out random drops": {backlog(10, everyTenth), cause.NotKnown, ""},
		"a length limit that drops the oldest":    {backlog(100, func(value int64) bool { return value < 20 }), cause.NotKnown, ""},
		"a length limit that drops the newest": {func(r *queueRun) {
			r.At(seconds(0.9)).Did(histories.NewNote(histories.NoteConsumersOffline))
			waiting := r.enqueueStored(1, "n1", 4, true)
			r.enqueueStored(1.5, "n1", 2, true)
			r.inject(2, "power", "n1")(3)
			r.At(seconds(3.5)).Did(histories.NewNote(histories.NoteConsumersOnline))
			r.dequeue(4, "n1", waiting...)
		}, cause.NotKnown, ""},
		"a compaction of messages that the queue had passed over": {func(r *queueRun) {
			r.onDisk(2.9, disktrace.KindTruncate, r.enqueueStored(1, "n1", 2, true)...)
			r.serve(1.2, "n1")
			r.inject(2, "power", "n1")(3)
			r.serve(4, "n1")
		}, cause.NotKnown, ""},
	} {
		t.Run(name, func(t *testing.T) { c.check(t, newQueueRun("n1"), "n1") })
	}
}

// The queue also drops a stored message while it runs, so it may have dropped the one before the crash too.
func TestOnlyATruncationProvesALossInTheRecoveryOfALossyQueue(t *testing.T) {
	for name, c := range map[string]struct {
		restart func(r *queueRun, kept, lost int64)
		cause   string
	}{
		"an intact copy": {func(*queueRun, int64, int64) {}, cause.NotKnown},
		"a compaction in place": {func(r *queueRun, kept, lost int64) {
			r.onDisk(2.8, disktrace.KindTruncate, kept, lost)
			r.store(2.9, kept, true, "n1")
		}, cause.NotKnown},
		"a truncated tail": {func(r *queueRun, _, lost int64) { r.onDisk(2.8, disktrace.KindTruncate, lost) }, cause.LostInRecovery},
	} {
		t.Run(name, func(t *testing.T) {
			r := newQueueRun("n1")
			kept, lost := r.enqueueStored(1, "n1", 1, true)[0], r.enqueueStored(1.5, "n1", 1, true)[0]
			r.inject(2, "power", "n1")(3)
			c.restart(r, kept, lost)
			r.dequeue(4, "n1", kept)
			r.enqueueStored(5, "n1", 1, true)
			r.serve(6, "n1")
			incidents := r.incidents(t, "n1")
			require.Len(t, incidents, 2)
			require.Equal(t, []string{c.cause, cause.NotKnown}, []string{incidents[0].Cause.Name, incidents[1].Cause.Name}, incidents[0].Cause.Text)
		})
	}
}

// n1 syncs message 2 at 1 s, loses power from 2 s to 3 s, and gives its offset to message 3 at 5 s.
func TestLossesInTheRecoveryOfALog(t *testing.T) {
	for name, c := range map[string]struct {
		build       func(*raftRun)
		cause, text string
	}{
		"a truncation": {func(r *raftRun) { r.onDisk(2.9, disktrace.KindTruncate, 2) }, cause.LostInRecovery,
			"n1 acknowledged it at 1.0 s, lost power at 2.0 s after it was synced, truncated it at 2.9 s, and restarted without it by 5.0 s."},
		"an intact copy":                {func(*raftRun) {}, cause.LostInRecovery, "after it was synced, and restarted without it by 5.0 s."},
		"a truncation before the crash": {func(r *raftRun) { r.onDisk(1.5, disktrace.KindTruncate, 2) }, cause.NotKnown, ""},
		"a truncation after a read": {func(r *raftRun) {
			r.At(seconds(3.5)).Poll(2, 0, 0).On("n1").OK(2, histtest.Msgs(0, 1, 2)...)
			r.onDisk(4, disktrace.KindTruncate, 2)
		}, cause.NotKnown, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := &raftRun{Builder: histtest.New(), isLog: true}
			r.Did(histories.NewGroupNote(0, "n1"))
			r.write(0.5, "n1", 1)
			r.write(1, "n1", 2)
			r.store(1, 2, true, "n1")
			r.inject(2, "power", "n1")(3)
			c.build(r)
			r.written = r.written[:1]
			r.write(5, "n1", 3)
			analysis := r.analyze(t, 3)
			got := analysis.Incidents[0].Cause
			require.Equal(t, c.cause, got.Name, got.Text)
			require.Contains(t, got.Text, c.text)
			require.NotEqual(t, cause.LostInRecovery, analysis.ByEvent.Incidents[0].Cause.Name, "released group IDs lack it")
		})
	}
}

// n1 and n2 are killed, and n2 truncates the message at its restart, before it takes over.
func TestALossIsCutOffOnlyIfACopyOutlastedTheRecovery(t *testing.T) {
	for want, truncating := range map[string][]string{cause.CutOff: {"n2"}, cause.LostInRecovery: {"n1", "n2"}} {
		r := newQueueRun("n1", "n2")
		r.serve(0.5, "n1")
		lost := r.enqueueStored(1, "n1", 1, true)
		r.store(1.1, lost[0], true, "n2")
		r.inject(2, "kill", "n1", "n2")(3)
		for _, node := range truncating {
			r.disk = append(r.disk, disktrace.Record{Time: 29e8, Node: node, Kind: disktrace.KindTruncate, File: 1, Numbers: lost})
		}
		r.serve(4, "n2")
		c := r.incidents(t, "n2")[0].Cause
		require.Equal(t, want, c.Name, c.Text)
	}
}
