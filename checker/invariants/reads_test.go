package invariants_test

import (
	"cmp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/histories"
)

// ask is the question of a consumer.
func (f *forger) ask() { f.log(histories.New(histories.Invoke, 1, histories.Poll)) }

// tell has a node answer it.
func (f *forger) tell(node string) {
	told := histories.New(histories.OK, 1, histories.Poll)
	told.Node = node
	f.log(told)
}

// gap has a node refuse a batch as out of order after some time. doubt: it was sent before.
func (f *forger) gap(node string, after time.Duration, doubt bool) {
	f.log(histories.New(histories.Invoke, 1, histories.Send))
	f.now += int64(after)
	told := histories.New(map[bool]histories.Type{false: histories.Fail, true: histories.Info}[doubt], 1, histories.Send)
	told.Node, told.Err = node, "OUT_OF_ORDER_SEQUENCE_NUMBER"
	f.log(told)
	f.now++
}

// poll has a node answer a consumer after some time.
func (f *forger) poll(node string, after time.Duration) {
	f.ask()
	f.now += int64(after)
	f.tell(node)
	f.now++
}

// part keeps nodes from the others for 10 s. sides: they can still reach each other.
func (f *forger) part(sides bool, nodes []string) {
	f.log(histories.NewInject("partition", histories.Event{Strike: 1, Harm: histories.HarmNone}, nodes...))
	f.heal = histories.NewHeal("partition", 1, nodes...)
	f.heal.Event.Apart = &histories.Apart{From: f.now, To: f.now + int64(10*time.Second), Sides: sides}
	f.now++
}

// rejoin goes on to the end of that time.
func (f *forger) rejoin() {
	f.now = f.heal.Event.Apart.To
	f.log(f.heal)
}

// A leader that cannot reach a majority serves no reads.
func TestReadConfirmsLeadership(t *testing.T) {
	stories(t, "reads", elect, func(f *forger, with string) checker.Result {
		lease, err := time.ParseDuration(cmp.Or(with, "0s"))
		require.NoError(t, err)
		r := f.check(t, invariants.ReadConfirmsLeadership(lease))
		for _, a := range r.Anomalies {
			op := f.ops[a.Witnesses[0]]
			answer := map[string]histories.Type{histories.Poll: histories.OK, histories.Send: histories.Fail}
			require.Contains(t, answer, op.F)
			require.Equal(t, answer[op.F], op.Type, "the answer is the witness")
		}
		return r
	})
}

func TestSequenceErrorConfirmsLeadership(t *testing.T) {
	stories(t, "sequence-error", elect, func(f *forger, _ string) checker.Result {
		return f.check(t, invariants.SequenceErrorConfirmsLeadership(1))
	})
}
