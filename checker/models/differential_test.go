package models

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories/jepsen"
	"github.com/assay-project/assay/internal/testing/trials"
)

// call is an op of a generated history. in and out are EDN.
type call struct{ f, in, out string }

// object is a sequential model of a data type, independent of the code under test.
type object struct {
	model, initial string // passed in Options
	start          string
	// randomOp returns an op. n is unique.
	randomOp func(r *rand.Rand, n int) call
	// run returns the next state and the op's result. ok is false if the op is illegal.
	run func(state string, c call) (next, out string, ok bool)
}

func runRegister(state string, c call) (string, string, bool) {
	switch c.f {
	case "read":
		return state, state, true
	case "write":
		return c.in, c.in, true
	}
	values := strings.Fields(strings.Trim(c.in, "[]"))
	return values[1], c.in, state == values[0]
}

func runQueue(state string, c call) (string, string, bool) {
	if c.f == "enqueue" {
		return state + c.in + " ", c.in, true
	}
	if first, rest, ok := strings.Cut(state, " "); ok {
		return rest, first, true
	}
	return state, "nil", true
}

// storeOrLoad returns a generator that chooses between two functions at random. values is the
// number of distinct values to store; 0 makes each one unique.
func storeOrLoad(store, load string, values int) func(*rand.Rand, int) call {
	return func(r *rand.Rand, n int) call {
		if values > 0 {
			n = r.IntN(values)
		}
		if r.IntN(2) == 0 {
			return call{f: store, in: fmt.Sprint(n)}
		}
		return call{f: load, in: "nil"}
	}
}

func objects() map[string]object {
	return map[string]object{
		"unique register":   {"register", "nil", "nil", storeOrLoad("write", "read", 0), runRegister},
		"register from 1":   {"register", "1", "1", storeOrLoad("write", "read", 0), runRegister},
		"repeated register": {"register", "", "0", storeOrLoad("write", "read", 3), runRegister},
		"cas-register": {"cas-register", "0", "0", func(r *rand.Rand, n int) call {
			if r.IntN(3) == 0 {
				return call{f: "cas", in: fmt.Sprintf("[%d %d]", r.IntN(3), r.IntN(4))}
			}
			return storeOrLoad("write", "read", 4)(r, n)
		}, runRegister},
		"unique queue":   {"queue", "", "", storeOrLoad("enqueue", "dequeue", 0), runQueue},
		"repeated queue": {"queue", "", "", storeOrLoad("enqueue", "dequeue", 3), runQueue},
		"mutex": {"mutex", "", "release", storeOrLoad("acquire", "release", 1), func(state string, c call) (string, string, bool) {
			return c.f, c.in, state != c.f
		}},
		"set": {"linearizable-set", "", "", storeOrLoad("add", "read", 6), func(state string, c call) (string, string, bool) {
			if c.f == "read" {
				return state, "#{" + state + "}", true
			}
			return strings.Join(slices.Compact(slices.Sorted(slices.Values(strings.Fields(state+" "+c.in)))), " "), c.in, true
		}},
		"kv": {"kv", "", "", func(r *rand.Rand, n int) call {
			return call{f: []string{"get", "get", "append", "append", "put"}[r.IntN(5)], in: fmt.Sprintf(`"%d"`, r.IntN(3))}
		}, func(state string, c call) (string, string, bool) {
			next := map[string]string{"get": state, "put": c.in[1:2], "append": state + c.in[1:2]}[c.f]
			if c.f == "get" {
				return next, `"` + state + `"`, true
			}
			return next, c.in, true
		}},
		"multi-register": {"multi-register", "", "00", func(r *rand.Rand, _ int) call {
			return call{f: "txn", in: fmt.Sprintf("[[:read %d nil] [:%s %d %d]]", r.IntN(2), []string{"write", "read "}[r.IntN(2)], r.IntN(2), r.IntN(3))}
		}, func(state string, c call) (string, string, bool) {
			var first, second, value int
			var f string
			fmt.Sscanf(c.in, "[[:read %d nil] [:%s %d %d]]", &first, &f, &second, &value)
			next := []byte(state)
			if f == "write" {
				next[second] = byte('0' + value)
			}
			return string(next), fmt.Sprintf("[[:read %d %c] [:%s %d %c]]", first, state[first], f, second, next[second]), true
		}},
	}
}

// workload describes a generated history.
type workload struct {
	ops, clients int
	infoRate     float64 // the share of ops that end as info
	faultRate    float64 // the share of ops that see a stale state, or whose effect is dropped
}

// generate runs clients against an object. It returns the history in EDN, and for Porcupine.
func (o object) generate(r *rand.Rand, l workload) ([]byte, []porcupine.Operation) {
	type client struct {
		call
		process, began int
		ran, ok        bool
	}
	var text []byte
	var ops []porcupine.Operation
	states, busy := []string{o.start}, make(map[int]*client)
	for now, n := 0, 0; n < l.ops || len(busy) > 0; now++ {
		i := r.IntN(l.clients)
		switch c := busy[i]; {
		case c == nil && n < l.ops:
			n++
			busy[i] = &client{call: o.randomOp(r, n), process: i, began: now}
			text = fmt.Appendf(text, "{:type :invoke, :f :%s, :value %s, :process %d, :time %d}\n", busy[i].f, busy[i].in, i, now)
		case c == nil:
		case r.Float64() < l.infoRate/2: // before or after it took effect
			text = fmt.Appendf(text, "{:type :info, :f :%s, :value :timeout, :process %d, :time %d}\n", c.f, c.process, now)
			ops = append(ops, porcupine.Operation{Input: c.call, Call: int64(c.began), Return: 1 << 60})
			delete(busy, i)
		case !c.ran:
			state, faulty := states[len(states)-1], r.Float64() < l.faultRate
			if faulty {
				state = states[r.IntN(len(states))]
			}
			state, c.out, c.ok = o.run(state, c.call)
			c.ran = true
			if c.ok && (!faulty || r.IntN(2) == 0) {
				states = append(states[max(0, len(states)-8):], state)
			}
			c.ok = c.ok && (!faulty || r.IntN(8) > 0)
		case c.ok:
			text = fmt.Appendf(text, "{:type :ok, :f :%s, :value %s, :process %d, :time %d}\n", c.f, c.out, c.process, now)
			ops = append(ops, porcupine.Operation{Input: c.call, Output: c.out, Call: int64(c.began), Return: int64(now)})
			delete(busy, i)
		default:
			text = fmt.Appendf(text, "{:type :fail, :f :%s, :value %s, :process %d, :time %d}\n", c.f, c.in, c.process, now)
			delete(busy, i)
		}
	}
	return text, ops
}

// porcupineVerdict checks ops with Porcupine. An indeterminate op returns last, so it may come
// after all others. The timeout is needed because Porcupine tries every order of indeterminate
// enqueues, which takes hours for ten of them.
func (o object) porcupineVerdict(ops []porcupine.Operation) porcupine.CheckResult {
	return porcupine.CheckOperationsTimeout(porcupine.Model{
		Init: func() any { return o.start },
		Step: func(state, in, out any) (bool, any) {
			next, got, ok := o.run(state.(string), in.(call))
			if out == nil && !ok {
				return true, state
			}
			return ok && (out == nil || out == got), next
		},
	}, ops, time.Second)
}

func (o object) check(t testing.TB, text []byte) *Result {
	h, err := jepsen.Read(text, nil)
	require.NoError(t, err)
	res, err := Check(t.Context(), h, Options{Model: o.model, Initial: jepsen.Value(o.initial), Partial: true})
	require.NoError(t, err)
	return res
}

func TestAgreesWithPorcupine(t *testing.T) {
	all := objects()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		t.Run(name, func(t *testing.T) {
			o, seeds, bad, undecided := all[name], trials.Seeds(4000), 0, 0
			for seed := range seeds {
				r := rand.New(rand.NewPCG(uint64(seed), 1))
				text, ops := o.generate(r, workload{ops: 2 + r.IntN(12), clients: 1 + r.IntN(5), infoRate: 0.15 * float64(r.IntN(3)), faultRate: 0.3})
				want := checker.Valid
				switch o.porcupineVerdict(ops) {
				case porcupine.Illegal:
					want, bad = checker.Invalid, bad+1
				case porcupine.Unknown:
					undecided++
					continue
				}
				res := o.check(t, text)
				require.Equal(t, want, res.Verdict(), "seed %d: %+v\n%s", seed, res, text)
				if m := machineOf(t, o, text); m != nil {
					checkPartialSearches(t, m, want)
				}
				for _, a := range res.Anomalies {
					require.NotEmpty(t, a.Witnesses)
					require.NotContains(t, a.Explanation, "%!")
				}
			}
			require.LessOrEqual(t, undecided, seeds/100, "Porcupine decided too few")
			require.Greater(t, bad, seeds/20, "too few bad histories to mean anything")
			require.Less(t, bad, seeds*19/20)
		})
	}
}

// machineOf returns the machine of a cas-register's history; nil for other objects.
func machineOf(t *testing.T, o object, text []byte) *machine {
	if o.model != "cas-register" {
		return nil
	}
	h, err := jepsen.Read(text, nil)
	require.NoError(t, err)
	var ops []*op
	for i := range h.Ops {
		if o := &h.Ops[i]; isOK(o) || o.Return == jepsen.Never && o.F != "read" {
			ops = append(ops, o)
		}
	}
	return registerMachine(ops, []jepsen.Value{"0"})
}

// checkPartialSearches tests the pruned, relaxed and windowed searches, which only long histories
// need. Each may be inconclusive, but never wrong.
func checkPartialSearches(t *testing.T, m *machine, want checker.Verdict) {
	if cs := (&checkState{ctx: t.Context()}); cs.searchWithWidth(m, 1) {
		require.Equal(t, want, cs.res.Verdict(), "a pruned search")
	}
	for i := 0; i < len(m.steps) && want == checker.Valid; i++ {
		s := &search{check: &checkState{ctx: t.Context()}, width: minWidth, relaxed: i%2 == 0}
		require.NotEqual(t, illegal, s.run(m.windowAround(m.steps[i].op, i%3)), "a window of a legal history must be legal")
	}
}

// These histories are too long for Porcupine, and legal by construction. A stale read at the end
// then makes them illegal, which a pruned search cannot prove.
func TestLongHistoriesWithIndeterminateOps(t *testing.T) {
	o := objects()["cas-register"]
	for seed := range trials.Seeds(3) {
		text, _ := o.generate(rand.New(rand.NewPCG(uint64(seed), 2)), workload{ops: 1000, clients: 10 + 10*(seed%3), infoRate: 0.03})
		require.Equal(t, checker.Valid, o.check(t, text).Verdict(), seed)
		for _, op := range []string{"write 8", "write 9", "read 8"} {
			for _, typ := range []string{"invoke", "ok"} {
				text = fmt.Appendf(text, "{:type :%s :process 99 :f :%s}\n", typ, strings.Replace(op, " ", " :value ", 1))
			}
		}
		require.Equal(t, checker.Invalid, o.check(t, text).Verdict(), seed)
	}
}

// BenchmarkMillion reads and checks a million ops: two million lines.
func BenchmarkMillion(b *testing.B) {
	for _, c := range []struct {
		object  string
		clients int
	}{{"unique register", 50}, {"unique queue", 50}, {"cas-register", 5}, {"mutex", 50}} {
		b.Run(c.object, func(b *testing.B) {
			const ops = 1_000_000
			o := objects()[c.object]
			text, _ := o.generate(rand.New(rand.NewPCG(1, 3)), workload{ops: ops, clients: c.clients, infoRate: 0.0001})
			h, err := jepsen.Read(text, nil)
			require.NoError(b, err)
			b.Run("read", func(b *testing.B) {
				b.SetBytes(int64(len(text)))
				for b.Loop() {
					_, err := jepsen.Read(text, nil)
					require.NoError(b, err)
				}
			})
			b.Run("check", func(b *testing.B) {
				for b.Loop() {
					res, err := Check(b.Context(), h, Options{Model: o.model, Initial: jepsen.Value(o.initial)})
					require.NoError(b, err)
					require.Equal(b, checker.Valid, res.Verdict())
				}
			})
		})
	}
}
