package recorded

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// randomizeFields gives every field of a struct a random value, so that a new field cannot be
// forgotten.
func randomizeFields(r *rand.Rand, ptr any) {
	v := reflect.ValueOf(ptr).Elem()
	for i := range v.NumField() {
		switch f, n := v.Field(i), int64(r.Uint64())>>r.IntN(70); {
		case f.CanInt():
			f.SetInt(n)
		case f.CanUint():
			f.SetUint(uint64(n))
		case f.Kind() == reflect.Bool:
			f.SetBool(n%2 == 0)
		case f.Kind() == reflect.String:
			f.SetString([]string{"", "a", "n1", "m1", "n2"}[r.IntN(5)])
		case f.Kind() == reflect.Pointer && n%2 == 0:
			f.Set(reflect.New(f.Type().Elem()))
		}
	}
}

func TestPackingKeepsEveryField(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	ops, events := make(histories.History, 2048), make([]histories.NodeEvent, 513)
	p, l := newPackedOps(), &NodeLog{}
	for i := range ops {
		op := &ops[i]
		randomizeFields(r, op)
		// Reads that overlap, contradict each other, have gaps, and have the zero message.
		op.Index, op.Part, op.Msgs = int64(i), int32(r.IntN(20)), [][]histories.Message{nil, {}}[r.IntN(2)]
		for at := r.Int64N(30) - 1; r.IntN(4) > 0; at += 1 + r.Int64N(20)/19 {
			op.Msgs = append(op.Msgs, histories.Message{Offset: at, Value: at + r.Int64N(6)/5})
		}
		if i%5 == 0 { // batch invocations, whose values are mostly consecutive
			op.Type = histories.Type(i / 5 % 3)
			for k := range op.Msgs {
				op.Msgs[k] = histories.Message{Offset: histories.Unset, Value: op.Msgs[k].Value + op.Value}
			}
		}
		p.add(op)
	}
	for i := range events {
		randomizeFields(r, &events[i])
		l.add(&events[i])
	}
	p.Seal()
	l.packed.Seal()
	var op histories.Op
	for i := range ops {
		require.Equal(t, &ops[i], p.unpack(i, &op, &cursor{reuseBatch: i%2 == 0}))
	}
	require.Equal(t, len(events), l.Len())
	for i, e := range l.All() {
		require.Equal(t, &events[i], e)
	}
}

func TestWalkByKey(t *testing.T) {
	b := histtest.New()
	b.Put(3, 7, 1) // never completes
	slow := b.Put(1, 7, 2)
	b.Put(2, 7, 3).Done()
	b.Put(2, 4, 4).Done()
	slow.Done()
	var file []byte
	for op := range b.History().Ops() {
		file = append(histories.AppendOp(file, op), '\n')
	}
	packed, _, err := ReadPacked(bytes.NewReader(file))
	require.NoError(t, err)
	type write struct {
		key, value int64
		completed  bool
	}
	for _, run := range []*Run{packed, Of(b.History())} {
		var got []write
		for key, pairs := range run.WalkByKey() {
			for _, p := range pairs {
				got = append(got, write{key, p.Invoke.Value, p.Done != nil && p.Done.Value == p.Invoke.Value})
			}
		}
		require.Equal(t, []write{{4, 4, true}, {7, 3, true}, {7, 2, true}, {7, 1, false}}, got)
	}
}

func TestPackedRun(t *testing.T) {
	h := histtest.Load(4000, 3, 5)
	var file []byte
	read := 0
	for op := range h.Ops() {
		file, read = append(histories.AppendOp(file, op), '\n'), read+len(op.Msgs)
	}
	packed, _, err := ReadPacked(bytes.NewReader(file))
	require.NoError(t, err)
	plain := Of(h)
	require.Equal(t, []any{plain.Sends, plain.Reads, plain.Parts}, []any{packed.Sends, packed.Reads, packed.Parts})
	var kept []*histories.Op
	for inv, done := range packed.Pairs() {
		kept = append(kept, inv, done)
	}
	for inv, done := range plain.Pairs() {
		require.Equal(t, []*histories.Op{inv, done}, kept[:2])
		if done != nil {
			require.Equal(t, inv, packed.Invocation(done.Index))
		}
		kept = kept[2:]
	}
	stored := 0
	for _, msgs := range packed.packed.msgs {
		stored += len(msgs)
	}
	require.LessOrEqual(t, stored, len(plain.Sends), "each message is kept once")
	require.Greater(t, read, stored)
}
