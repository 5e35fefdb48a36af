package impossible_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/impossible"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// sample records samples of partition 0. "2 n1 n1+n2 5" means that n1 leads epoch 2, that n1 and n2
// are in that epoch, and that it began at offset 5. Commas separate the samples.
func sample(t *testing.T, b *histtest.Builder, samples string) {
	t.Helper()
	for _, text := range strings.FieldsFunc(samples, func(r rune) bool { return r == ',' }) {
		now := b.History()[len(b.History())-1].Time + 1
		o := histories.Observation{Asked: now, Answered: now, Epoch: new(int64)}
		var nodes string
		var start int64
		fields, _ := fmt.Sscan(text, o.Epoch, &o.Leader, &nodes, &start)
		require.GreaterOrEqual(t, fields, 3, text)
		if fields == 4 {
			o.Terms = []histories.TermStart{{Epoch: *o.Epoch, Start: start}}
		}
		for node := range strings.SplitSeq(nodes, "+") {
			o.Logs = append(o.Logs, histories.ReplicaLog{Node: node, Epoch: o.Epoch})
		}
		b.Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{o}}))
	}
}

// During a partition, n1 acknowledges offset 0. Then n2 responds as if its log were empty.
func TestResponsesAreJudgedByLeaderEpochs(t *testing.T) {
	for _, c := range []struct {
		name          string
		before, after string // samples
		nextAck       string // the node that acknowledges offset 1
		fast, power   bool
		wrong         bool
		wrongPoll     bool
	}{
		{name: "a new leader", before: "0 n1 n1+n2, 1 n2 n2", after: "1 n2 n2", nextAck: "n2", wrong: true, wrongPoll: true},
		{name: "a new leader that is sampled only later", before: "0 n1 n1", after: "1 n2 n2", nextAck: "n2", wrong: true},
		{name: "a former leader that has followed since", before: "0 n2 n2, 1 n1 n1+n2", after: "2 n2 n2", nextAck: "n2", wrong: true},
		{name: "one unobserved epoch", before: "0 n1 n1+n2", after: "2 n2 n2", nextAck: "n2", wrong: true},
		{name: "a new leader that never acknowledges", before: "0 n1 n1, 1 n2 n2 1", after: "2 n1 n1+n2", nextAck: "n1", wrong: true},
		{name: "an unclean leader", before: "0 n1 n1, 1 n2 n2 0", after: "2 n1 n1+n2", nextAck: "n1"},
		{name: "a leader that lost power", before: "0 n1 n1, 1 n2 n2 1", after: "2 n1 n1+n2", nextAck: "n1", power: true},
		{name: "a deposed leader", before: "0 n2 n2, 1 n1 n1", after: "1 n1 n1+n2", nextAck: "n1"},
		{name: "a deposed leader that is elected again", before: "0 n2 n2, 1 n1 n1", after: "2 n2 n2 1", nextAck: "n2"},
		{name: "a deposed leader that is elected again at once", before: "0 n2 n2, 1 n1 n1", after: "2 n2 n2", nextAck: "n2", fast: true},
		{name: "an unobserved successor", before: "0 n2 n2", after: "2 n2 n2", nextAck: "n2"},
		{name: "two unobserved epochs", before: "0 n1 n1+n2", after: "3 n2 n2", nextAck: "n2"},
		{name: "no later sample", before: "0 n2 n2", nextAck: "n2"},
	} {
		for _, f := range []string{histories.List, histories.Send, histories.Poll} {
			b := histtest.New()
			b.Inject("partition", "n1")
			b.Send(1, 0, 10).By(1, 1).On("n1").OK(0)
			sample(t, b, c.before)
			if c.power {
				b.Did(histories.NewInject("power", histories.Event{Strike: 2, Harm: histories.HarmUnsynced}, "n2"))
			}
			wrong := c.wrong
			switch f {
			case histories.List:
				b.List(2, 0, histories.Latest).On("n2").OK(0)
			case histories.Send:
				b.Send(1, 0, 99).By(1, 2).On("n2").Fail()
				b.History()[len(b.History())-1].Code = histories.CodeOutOfOrderSequence
			case histories.Poll:
				b.Poll(2, 0, 1).On("n2").Fail()
				b.History()[len(b.History())-1].Code = histories.CodePastEnd
				wrong = c.wrongPoll
			}
			if !c.fast {
				b.At(5 * time.Second)
			}
			b.Send(3, 0, 11).On(c.nextAck).OK(1)
			sample(t, b, c.after)
			b.Whole(0, 10, 11)
			text := ""
			if wrong {
				text = "n2 re" // reported or rejected
			}
			requireResult(t, impossible.Checker{AcksShown: true}, b.History(), text, c.name+": "+f)
		}
	}
}

// Long after a partition has healed, n1 acknowledges offset 0. The former leader n2 denies it.
func TestDeposedLeaderMayBeStaleUntilItIsSeenInTheNewEpoch(t *testing.T) {
	for samples, text := range map[string]string{"0 n2 n2, 1 n1 n1": "", "0 n2 n2, 1 n1 n1+n2": "n2 re"} {
		for _, f := range []string{histories.List, histories.Poll} {
			b := histtest.New()
			b.Did(histories.NewInject("partition", histories.Event{Strike: 1}, "n2"))
			b.Did(histories.NewHeal("partition", 1, "n2"))
			b.At(5*time.Second).Send(1, 0, 10).On("n1").OK(0)
			sample(t, b, samples)
			if f == histories.List {
				b.List(2, 0, histories.Latest).On("n2").OK(0)
			} else {
				b.Poll(2, 0, 1).On("n2").Fail()
				b.History()[len(b.History())-1].Code = histories.CodePastEnd
			}
			b.At(9*time.Second).Send(3, 0, 11).On("n2").OK(1)
			b.Whole(0, 10, 11)
			requireResult(t, impossible.Checker{AcksShown: true}, b.History(), text, samples+": "+f)
		}
	}
}
