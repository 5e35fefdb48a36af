package invariants_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/histories"
)

// patience is how long the leader of these stories has to wait for copies.
const patience = 3 * time.Second

// alone has n1 store a batch that nobody copies, and give up waiting after a time.
func (f *forger) alone(offset int64, after time.Duration) {
	f.batch(3, offset, "n1")
	f.flush("n1")
	f.now += int64(after)
	f.add("n1", histories.NodeEvent{Kind: histories.NodeOutOfStep, Epoch: 3, End: f.end("n1")})
}

// commitAlone commits all that n1 has, with its own copy alone.
func (f *forger) commitAlone() {
	f.add("n1", histories.NodeEvent{Kind: histories.NodeCommitted, Epoch: 3, End: f.end("n1"), Alone: true})
}

// acknowledgeAlone has n1 say that it acknowledged a batch with its own copy alone.
func (f *forger) acknowledgeAlone(offset int64) {
	f.add("n1", histories.NodeEvent{Kind: histories.NodeAcknowledged, Topic: 7, Offset: offset, Alone: true})
}

// back has n2 copy the batches at some offsets, and n1 wait for it again.
func (f *forger) back(offsets ...int64) {
	for _, o := range offsets {
		f.batch(3, o, "n2")
	}
	f.flush("n2")
	f.add("n1", histories.NodeEvent{Kind: histories.NodeInStep, Epoch: 3, End: f.end("n2")})
}

func TestDoingWithoutFollowers(t *testing.T) {
	for _, c := range []struct {
		name   string
		then   func(f *forger)
		broken string
	}{
		{"a leader does without its followers until they are back", func(f *forger) {
			f.alone(2, patience)
			f.commitAlone()
			f.batch(3, 3, "n1")
			f.flush("n1")
			f.commitAlone()
			f.back(2, 3)
			f.batch(3, 4, "n1")
			f.flush("n1")
			f.batch(3, 4, "n2")
			f.flush("n2")
			f.commit("n1", 3)
		}, ""},
		{"it has not waited long enough", func(f *forger) { f.alone(2, patience/2) }, "rule 34, "},
		{"it says that it has waited for something that it does not have", func(f *forger) {
			f.add("n1", histories.NodeEvent{Kind: histories.NodeOutOfStep, Epoch: 3, End: f.end("n1") + 7})
		}, "rule 34, "},
		{"it commits alone, and has not waited at all", func(f *forger) {
			f.batch(3, 2, "n1")
			f.flush("n1")
			f.commitAlone()
		}, "rule 4, "},
		{"it says that it did without them, and did not", func(f *forger) {
			f.batch(3, 2, "n1", "n2")
			f.flush("n1", "n2")
			f.commit("n1", 3)
			f.acknowledgeAlone(2)
		}, "rule 14, "},
		{"it says so a moment after they are back", func(f *forger) {
			f.alone(2, patience)
			f.commitAlone()
			f.acknowledgeAlone(2)
			f.back(2)
			f.acknowledgeAlone(2)
		}, ""},
		{"it says so of what came when they were back", func(f *forger) {
			f.alone(2, patience)
			f.commitAlone()
			f.back(2)
			f.now += int64(time.Second)
			f.batch(3, 3, "n1", "n2")
			f.flush("n1", "n2")
			f.commit("n1", 3)
			f.acknowledgeAlone(3)
		}, "rule 14, "},
		{"it commits alone what it has not flushed", func(f *forger) {
			f.alone(2, patience)
			f.batch(3, 3, "n1")
			f.commitAlone()
		}, "rule 4, "},
		{"it goes on committing alone when they are back", func(f *forger) {
			f.alone(2, patience)
			f.commitAlone()
			f.back(2)
			f.batch(3, 3, "n1")
			f.flush("n1")
			f.commitAlone()
		}, "rule 4, "},
		{"it takes them for back before they have what it acknowledged alone", func(f *forger) {
			f.alone(2, patience)
			f.batch(3, 3, "n1")
			f.flush("n1")
			f.commitAlone()
			f.back(2)
		}, "rule 35, "},
		{"it takes them for back though they have nothing", func(f *forger) {
			f.alone(2, patience)
			f.add("n1", histories.NodeEvent{Kind: histories.NodeInStep, Epoch: 3, End: f.end("n1")})
		}, "rule 35, "},
		{"it never waits for them again", func(f *forger) { f.longAlone(20) }, "rule 35, "},
		{"they have been back for a short time only", func(f *forger) { f.longAlone(10) }, ""},
		{"a fault was on until a moment ago", func(f *forger) {
			f.strike(histories.HarmNone, "n2")
			f.longAlone(20)
		}, ""},
		{"it comes back as a follower, and nobody waits for anybody", func(f *forger) {
			f.alone(2, patience)
			f.strike(histories.HarmDisk, "n1")
			f.ops = append(f.ops, histories.NewHeal("strike", 1, "n1"))
			f.reopen("n1", 0, 0)
			f.promoted(4, true, "n2")
			f.lead(4, "n2", "n3")
			f.add("n1", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 4})
			f.now += int64(time.Minute)
			f.logs["n1"] = slices.Clone(f.logs["n2"])
			f.add("n1", histories.NodeEvent{Kind: histories.NodeBegun, End: f.end("n2"), Chain: f.chain("n2")})
			for offset := range int64(3) {
				f.batch(4, 3+offset, "n2", "n1")
				f.flush("n2", "n1")
				f.now += int64(time.Minute)
			}
		}, ""},
		{"another leader need not have what it had alone", func(f *forger) {
			f.alone(2, patience)
			f.commitAlone()
			f.promoted(4, true, "n2")
			f.lead(4, "n2", "n3")
			f.batch(3, 3, "n1")
			f.flush("n1")
			f.commitAlone()
		}, ""},
		{"but it has to have what they had before", func(f *forger) {
			f.promoted(5, true, "n3")
			f.lead(5, "n3")
			f.add("n1", histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: 5})
		}, "rule 5, "},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := run()
			c.then(f)
			copies := both
			copies.Alone = true
			r := invariants.New(f.events, invariants.Committed(copies), kept(copies, false), invariants.Waits(patience), invariants.Back(copies, patience), invariants.Acknowledged()).
				Check(context.Background(), f.ops)
			if c.broken == "" {
				require.Empty(t, r.Anomalies)
				return
			}
			require.Len(t, r.Anomalies, 1)
			require.True(t, strings.HasPrefix(r.Anomalies[0].Explanation, c.broken), r.Anomalies)
		})
	}
}

// longAlone has n1 commit alone for some seconds in which n2 copies everything at once.
func (f *forger) longAlone(seconds int64) {
	f.alone(2, patience)
	f.batch(3, 2, "n2")
	for s := range seconds {
		f.batch(3, 3+s, "n1")
		f.flush("n1")
		f.batch(3, 3+s, "n2")
		f.flush("n2")
		f.commitAlone()
		f.now += int64(time.Second)
	}
}
