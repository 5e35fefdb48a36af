package models_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/models"
	"github.com/assay-project/assay/histories/jepsen"
)

// parseHistory parses ops that are separated by "|". "PROCESS F VALUE" is an invocation with an
// immediate ok, and "PROCESS TYPE F VALUE" is a single history line. "IN -> OUT" gives the
// completion a different value. More fields may follow a value.
func parseHistory(t *testing.T, ops string) *jepsen.History {
	t.Helper()
	var b strings.Builder
	for op := range strings.SplitSeq(ops, "|") {
		process, rest, _ := strings.Cut(strings.TrimSpace(op), " ")
		f, values, _ := strings.Cut(rest, " ")
		const line = "{:process %s :type :%s :f :%s :value %s}\n"
		if strings.Contains(" invoke ok info fail ", " "+f+" ") {
			name, value, _ := strings.Cut(values, " ")
			fmt.Fprintf(&b, line, process, f, name, value)
			continue
		}
		in, out, differs := strings.Cut(values, "->")
		if !differs {
			out = in
		}
		fmt.Fprintf(&b, line+line, process, "invoke", f, in, process, "ok", f, out)
	}
	h, err := jepsen.Read([]byte(b.String()), nil)
	require.NoError(t, err, b.String())
	return h
}

// summarize sums up a result: its classes with their counts, or else its verdict.
func summarize(res *models.Result) string {
	var all []string
	for _, a := range res.Anomalies {
		all = append(all, fmt.Sprintf("%d %s", a.Count, a.Class))
	}
	if len(all) > 0 {
		return strings.Join(all, ", ")
	}
	return map[checker.Verdict]string{checker.Valid: "valid", checker.Unknown: "unknown"}[res.Verdict()]
}

func send(process, value, offset int) string {
	return fmt.Sprintf("%d send [[:send 7 %d]] -> [[:send 7 [%d %d]]] |", process, value, offset, value)
}

func poll(pairs string) string { return "9 poll [[:poll]] -> [[:poll {7 [" + pairs + "]}]]" }

func TestModels(t *testing.T) {
	threeSends := send(0, 1, 0) + send(0, 2, 1) + send(0, 3, 2)
	pollAll := "|8 poll [[:poll]] -> [[:poll {7 [[0 1] [1 2] [2 3]]}]]"
	for _, c := range []struct{ model, name, ops, want string }{
		{"register", "begins as 0", "0 read nil -> 0", "valid"},
		{"register", "the completion has the value", `0 write "a" -> "a/1" | 1 read nil -> "a/1"`, "valid"},
		{"register", "the invocation's was never stored", `0 write "a" -> "a/1" | 1 read nil -> "a"`, "1 phantom"},
		{"register", "a completion without a value", "0 write 1 -> nil | 1 read nil -> 1", "valid"},
		{"register", "keys, and the completion has the value", "0 write [:a 1] -> [:a 2] | 1 read [:a nil] -> [:a 2]", "valid"},
		{"cas-register", "the completion has the values", "0 write 1 | 0 cas [1 2] -> [1 3] | 1 read nil -> 2", "1 phantom"},
		{"cas-register", "a completion that is no pair", "0 write 1 | 0 cas [1 2] -> true | 1 read nil -> 2", "valid"},
		{"cas-register", "a failure is no mismatch", "0 write 1 | 0 invoke cas [1 2] | 0 fail cas [1 2] | 1 read nil -> 1", "valid"},
		{"queue", "the completion has the value", "0 enqueue 1 -> 2 | 1 dequeue nil -> 2", "valid"},
		{"cas-register", "begins as nil", "0 cas [nil 1] | 0 read nil -> 1", "valid"},
		{"cas-register", "cannot begin as both 0 and nil", "0 read nil -> 0 | 0 cas [nil 1]", "1 nonlinearizable"},
		{"register", "nil before the first write", "0 read nil | 0 write 1 | 0 read nil -> 1", "valid"},
		{"register", "nil during the first write", "0 invoke write 1 | 1 read nil | 0 ok write 1 | 1 read nil -> 1", "valid"},
		{"register", "nil after a write", "0 write 1 | 0 read nil", "1 nonlinearizable"},
		{"register", "nil after an indeterminate write", "0 invoke write 1 | 0 info write 1 | 1 read nil", "valid"},
		{"register", "nil is written", "0 read nil | 0 write 1 | 0 write nil | 0 read nil", "valid"},
		{"register", "both initial values", "0 read nil | 0 read nil -> 0", "1 nonlinearizable"},
		{"register", "reads without a result", "0 write 1 | 1 invoke read nil | 1 info read nil | 2 invoke read nil | 2 fail read nil | 0 read nil -> 1", "valid"},
		{"register", "keys, nil after a write", "0 write [:a 1] | 0 read [:b nil] | 0 read [:a nil]", "1 nonlinearizable"},
		{"register", "never read", "0 write 1 | 1 invoke read nil | 1 fail read nil", "unknown"},
		{"register 5", "the initial value is gone", "0 read nil", "1 phantom"},
		{"cas-register", "nil after a cas", "0 cas [0 1] | 0 read nil", "1 nonlinearizable"},
		{"multi-register", "nil after a write", "0 txn [[:r 1 nil] [:w 1 2]] | 1 txn [[:r 1 nil] [:w 1 3]]", "1 nonlinearizable"},
		{"multi-register", "begins as nil or 0", "0 txn [[:r 1 nil] [:r 2 0] [:w 1 2]] | 1 txn [[:r 1 2]]", "valid"},
		{"multi-register", "never read", "0 txn [[:w 1 2]]", "unknown"},
		{"multi-register", "0, then nil", "0 txn [[:r :x 0]] | 0 txn [[:r :x nil]]", "1 nonlinearizable"},
		{"multi-register", "nil, then 0", "0 txn [[:r :x nil]] | 0 txn [[:r :x 0]]", "1 nonlinearizable"},
		{"multi-register", "both in one transaction", "0 txn [[:r :x nil] [:r :x 0]]", "1 nonlinearizable"},
		{"multi-register", "0, then nil before it is written", "0 txn [[:r :x 0]] | 0 txn [[:r :x nil]] | 0 txn [[:w :x nil]]", "1 nonlinearizable"},
		{"multi-register", "0, then nil is written", "0 txn [[:r :x 0]] | 0 txn [[:w :x nil]] | 0 txn [[:r :x nil]]", "valid"},
		{"multi-register", "a slow read does not decide the initial value",
			"1 invoke txn [[:r :x nil]] | 0 txn [[:r :x 0]] | 0 txn [[:w :x nil]] | 1 ok txn [[:r :x nil]] | 0 txn [[:r :x nil]]", "valid"},
		{"multi-register", "one register is not read", "0 txn [[:w :x 1] [:w :y 1]] | 0 txn [[:r :x 1]]", "unknown"},
		{"multi-register", "read only by its writer", "0 txn [[:w :x 1] [:r :x 1]]", "unknown"},
		{"register", "read only before the writes", "0 read nil | 0 write 1 | 0 write 2", "unknown"},
		{"register", "the last write is not read", "0 write 1 | 0 read nil -> 1 | 0 write 2", "valid"},
		{"register", "a key's only read fails", "0 write [1 1] | 0 read [1 nil] -> [1 1] | 0 write [2 1] | 0 invoke read [2 nil] | 0 fail read [2 nil]", "unknown"},
		{"cas-register", "a cas observes a write", "0 write 1 | 0 cas [1 2]", "valid"},
		{"cas-register", "a cas does not observe itself", "0 cas [0 1]", "unknown"},
		{"kv", "read only before the writes", `0 get nil -> "" | 0 put "a"`, "unknown"},
		{"counter", "read only before the adds", "0 read nil -> 0 | 0 add 1 | 0 add 2", "unknown"},
		{"linearizable-set", "read only before the adds", "0 read nil -> #{} | 0 add 1 | 0 add 2", "unknown"},
		{"linearizable-set", "the last add is not read", "0 add 1 | 0 read nil -> #{1} | 0 add 2", "unknown"},
		{"queue", "read only before the enqueue", "0 dequeue nil | 0 enqueue 1", "unknown"},
		{"total-queue", "dequeued during its enqueue", "0 invoke enqueue 1 | 1 dequeue nil -> 1 | 0 ok enqueue 1", "valid"},
		{"bank 3", "read only before the transfer", "0 read nil -> {0 3} | 0 transfer {}", "unknown"},
		{"kv", "never read", `0 put "a"`, "unknown"},
		{"register nil", "a read of an initial nil is checked", "0 write 1 | 0 read nil", "1 nonlinearizable"},
		{"register nil", "0 was never written", "0 read nil -> 0", "1 phantom"},
		{"register 5", "another initial value", "0 read nil -> 5", "valid"},
		{"register", "a failed write", "0 invoke write 1 | 0 fail write 1 | 1 read nil -> 1", "1 aborted-read"},
		{"register", "an indeterminate write, late", "0 invoke write 1 | 0 info write :timeout | 1 write 2 | 1 read nil -> 1", "valid"},
		{"register", "keys", "0 write [:a 1] | 0 write [:b 2] | 0 read [:a nil] -> [:a 1] | 0 read [:b nil] -> [:b 2]", "valid"},
		{"cas-register", "keys, stale", "0 write [:a 1] | 0 cas [:a [1 2]] | 0 read [:a nil] -> [:a 1]", "1 nonlinearizable"},
		{"cas-register", "keys, flat", "0 write [:a 1] | 0 cas [:a 1 2] | 0 write [:b 1] | 0 read [:a nil] -> [:a 2] | 0 read [:b nil] -> [:b 1]", "valid"},
		{"cas-register", "keys, flat and stale", "0 write [:a 1] | 0 cas [:a 1 2] | 0 read [:a nil] -> [:a 1]", "1 nonlinearizable"},
		{"cas-register", "keys, in the result", "0 write [:a 1] | 0 cas [:a [1 2]] | 0 write [:b 1] | 0 read nil -> [:a 2] | 0 read nil -> [:b 1]", "valid"},
		{"cas-register", "pairs", "0 cas [nil [1 1]] | 0 cas [[1 1] [2 2]] | 0 read nil -> [2 2]", "valid"},
		{"set", "the client chose the value", "0 add nil -> 1 | 0 read nil -> [1]", "valid"},
		{"counter", "a decimal", "0 add 2 | 0 read nil -> 2M", "valid"},
		{"register", "pairs are not keys", "0 write [:a 1] | 0 write [:b 2] | 0 read nil -> [:a 1]", "1 nonlinearizable"},
		{"register", "equal maps", "0 write {:a 1 :b (2)} | 0 read nil -> {:b [2N], :a 1}", "valid"},
		{"kv", "keys in a field", `0 put "a" :key 1 | 0 put "b" :key 2 | 0 get nil :key 1 -> "a" | 0 get nil :key 2 -> "b"`, "valid"},
		{"multi-register {:x 3}", "per-register initial values", "0 txn [[:read :x nil]] -> [[:read :x 3]]", "valid"},
		{"multi-register", "half of a write", "0 txn [[:write :x 1] [:write :y 1]] | 0 txn [[:read :x 1] [:read :y 0]]", "1 nonlinearizable"},
		{"mutex", "a lock for each key", "0 acquire [1 nil] | 1 acquire [2 nil]", "valid"},
		{"mutex", "held twice", "0 acquire nil | 1 acquire nil", "1 nonlinearizable"},

		{"queue", "drained", "0 enqueue 1 | 0 enqueue 2 | 1 drain nil -> [1 2]", "valid"},
		{"queue", "empty", "1 dequeue nil -> :empty | 1 dequeue nil", "valid"},
		{"queue", "drained backwards", "0 enqueue 1 | 0 enqueue 2 | 1 drain nil -> [2 1]", "1 nonlinearizable"},
		{"queue", "the first is gone", "0 enqueue 1 | 0 enqueue 2 | 1 drain nil -> [2]", "1 lost-write"},
		{"queue", "the last is gone", "0 enqueue 1 | 0 enqueue 2 | 1 drain nil -> [1]", "1 nonlinearizable"},
		{"queue", "drained, with repeats", "0 enqueue 1 | 0 enqueue 1 | 0 enqueue 2 | 1 drain nil -> [1 1 2]", "valid"},
		{"queue", "backwards, with repeats", "0 enqueue 1 | 0 enqueue 1 | 0 enqueue 2 | 1 drain nil -> [1 2 1]", "1 nonlinearizable"},
		{"queue", "two drains, with repeats", "0 enqueue 1 | 0 enqueue 2 | 0 enqueue 1 | 2 invoke drain nil | 1 drain nil -> [1 1] | 2 ok drain [2]", "valid"},
		{"queue", "empty, in JSON", `1 dequeue nil -> "empty"`, "valid"},
		{"total-queue", "the string empty as a value", `0 enqueue "empty" | 1 dequeue nil -> "empty"`, "valid"},
		{"total-queue", "batches", "0 enqueue 1 | 0 enqueue 2 | 1 dequeue nil -> [] | 1 dequeue nil -> [1 2]", "valid"},
		{"total-queue", "lists are not batches", "0 enqueue [1 2] | 1 dequeue nil -> [1 2]", "valid"},
		{"queue", "a batch, backwards", "0 enqueue 1 | 0 enqueue 2 | 1 dequeue nil -> [2 1]", "1 nonlinearizable"},
		{"queue", "an indeterminate drain", "0 enqueue 1 | 0 enqueue 2 | 2 invoke drain nil | 1 drain nil -> []", "valid"},
		{"unordered-queue", "any order", "0 enqueue 1 | 0 enqueue 2 | 1 dequeue nil -> 2", "valid"},
		{"unordered-queue", "twice", "0 enqueue 1 | 1 dequeue nil -> 1 | 1 dequeue nil -> 1 | 0 enqueue 1", "1 duplicate"},
		{"total-queue", "at least once", "0 enqueue 1 | 0 enqueue 2 | 1 dequeue nil -> 2 | 1 drain nil -> [2 1]", "valid"},
		{"total-queue", "lost and phantom", "0 enqueue 1 | 0 enqueue 1 | 1 drain nil -> [1 5]", "1 lost-write, 1 phantom"},
		{"total-queue", "an indeterminate drain", "0 enqueue 1 | 1 invoke drain nil | 1 info drain nil", "unknown"},

		{"set", "an indeterminate add", "0 add 1 | 1 invoke add 2 | 2 invoke add 3 | 0 read nil -> #{1 2}", "valid"},
		{"set", "lost and phantom", "0 add 1 | 0 add 2 | 0 final-read nil -> [2 5]", "1 lost-write, 1 phantom"},
		{"set", "a failed add", "0 invoke add 1 | 0 fail add 1 | 1 read nil -> [1]", "1 aborted-read"},
		{"set", "a failed add, in an earlier read", "0 invoke add 1 | 0 fail add 1 | 1 read nil -> [1] | 1 read nil -> []", "1 aborted-read"},
		{"set", "a failed add that was retried", "0 invoke add 1 | 0 fail add 1 | 0 add 1 | 1 read nil -> [1]", "valid"},
		{"set", "read before the retry", "0 invoke add 1 | 0 fail add 1 | 1 read nil -> [1] | 0 add 1 | 1 read nil -> [1]", "1 phantom"},
		{"set", "another function", "0 add 1 | 0 remove 1 | 1 read nil -> [1]", "unknown"},
		{"set", "another function, without a value", "0 init nil | 0 add 1 | 1 read nil -> [1]", "valid"},
		{"set-full", "a failed add", "0 invoke add 1 | 0 fail add 1 | 1 read nil -> [1]", "1 aborted-read"},
		{"total-queue", "a failed enqueue", "0 invoke enqueue 1 | 0 fail enqueue 1 | 1 dequeue nil -> 1", "1 aborted-read"},
		{"unordered-queue", "never read", "0 enqueue 1", "unknown"},
		{"counter", "a key is never read", "0 add [1 1] | 0 add [2 1] | 0 read [1 nil] -> [1 1]", "unknown"},
		{"bank", "never read", "0 transfer {}", "unknown"},
		{"bank", "one read", "0 transfer {} | 0 read nil -> {0 1 1 2}", "unknown"},
		{"set", "never read", "0 add 1", "unknown"},
		{"set", "read too early", "0 read nil -> [] | 0 add 1", "unknown"},
		{"set-full", "stale", "0 add 1 | 0 read nil -> [] | 0 read nil -> [1]", "valid"},
		{"linearizable-set", "stale", "0 add 1 | 0 read nil -> [] | 0 read nil -> [1]", "1 stale-read"},
		{"set-full", "seen, then gone", "0 invoke add 1 | 1 read nil -> [1] | 1 read nil -> []", "1 lost-write"},
		{"set-full", "a concurrent read", "0 add 1 | 1 invoke read nil | 0 add 2 | 1 ok read [1]", "unknown"},
		{"set-full", "nothing seen", "1 invoke read nil | 0 add 2 | 1 ok read []", "unknown"},
		{"set-full", "twice", "0 add 1 | 1 read nil -> [1 1]", "1 duplicate"},
		{"unique-ids", "distinct", `0 generate nil -> 1 | 0 generate nil -> "1" | 1 invoke generate nil | 2 invoke generate nil`, "valid"},
		{"unique-ids", "three times", "0 generate nil -> 1 | 0 generate nil -> 1 | 0 generate nil -> 1", "1 duplicate"},
		{"counter", "indeterminate adds", "0 add 2 | 1 invoke add 3 | 2 invoke add -1 | 0 read nil -> 1 | 0 read nil -> 5", "valid"},
		{"counter", "outside the bounds of indeterminate adds", "0 add 2 | 1 invoke add 3 | 2 invoke add -1 | 0 read nil -> 0 | 0 read nil -> 6", "2 out-of-bounds"},
		{"counter", "an add during a read", "0 invoke read nil | 1 add 1 | 1 add -2 | 0 ok read 1 | 0 read nil -> -1", "valid"},
		{"counter", "a failed add", "0 invoke add 1 | 0 fail add 1 | 0 read nil -> 1", "1 out-of-bounds"},
		{"counter 10", "converges", "0 add 1 | 0 read nil -> 10 | 0 read nil -> 11 :final? true", "valid"},
		{"counter", "does not converge", "0 add 1 | 0 read nil -> 0 :final? true", "1 out-of-bounds"},
		{"counter", "nothing is ok", "0 invoke read nil | 0 fail read nil", "unknown"},
		{"mutex", "nothing is ok", "0 invoke acquire nil | 0 fail acquire nil", "unknown"},
		{"total-queue", "nothing is ok", "0 invoke enqueue 1 | 0 info enqueue 1", "unknown"},
		{"log", "nothing is ok", "0 invoke send [[:send 7 1]]", "unknown"},
		{"log", "nothing was sent", "0 assign [7] |" + poll(""), "unknown"},
		{"cas-register", "nothing is ok", "0 invoke write 1 | 0 fail write 1", "unknown"},
		{"bank", "total preserved", "0 read nil -> {0 3 1 0} | 0 transfer {} | 0 read nil -> {0 1 1 2}", "valid"},
		{"bank 4", "broken", "0 read nil -> {0 4 1 -1}", "1 negative-balance, 1 wrong-total"},

		{"log", "all read", threeSends + poll("[0 1]") + "|" + poll("[1 2] [2 3]"), "valid"},
		{"log", "a gap in the offsets", send(0, 1, 0) + send(0, 2, 5) + poll("[0 1] [5 2]"), "valid"},
		{"log", "values are unique by key", send(0, 1, 0) + `0 send [[:send 8 1]] -> [[:send 8 [0 1]]] | 9 poll [[:poll]] -> [[:poll {7 [[0 1]] "8" [[0 1]]}]]`, "valid"},
		{"log", "sent twice", send(0, 1, 0) + send(0, 1, 1) + poll("[0 1] [1 1]"), "unknown"},
		{"log", "lost", threeSends + poll("[0 1] [2 3]"), "1 lost-write, 1 poll-skip"},
		{"log", "not read yet", threeSends + poll("[0 1]"), "unknown"},
		{"log", "unseen", threeSends + "9 assign [7] |" + poll("[0 1]") + "|" + poll(""), "2 unseen"},
		{"log", "a poll without a result", threeSends + poll("[0 1]") + "| 9 poll [[:poll]]", "unknown"},
		{"log", "an unrecorded poll may reach the end", threeSends + "9 poll [[:poll]] -> [[:poll nil]] |" + poll(""), "unknown"},
		{"log", "an unrecorded poll may move the consumer", threeSends + poll("[0 1]") + "| 9 poll [[:poll]] |" + poll("[2 3]") + pollAll, "valid"},
		{"log", "an unrecorded poll exempts no skip", threeSends + poll("[0 1] [2 3]") + "| 9 poll [[:poll]]", "1 poll-skip"},
		{"log", "an unrecorded poll exempts no later send", "9 poll [[:poll]] |" + threeSends + poll(""), "3 unseen"},
		{"log", "an unrecorded poll exempts no other key", threeSends + "8 assign [8] | 8 poll [[:poll]] |" + poll("[2 3]"), "2 lost-write"},
		{"log", "key not assigned", threeSends + poll("[0 1]") + "| 9 assign [8] |" + poll(""), "unknown"},
		{"log", "twice in the log", send(0, 1, 0) + poll("[0 1] [1 1]"), "1 duplicate"},
		{"log", "two messages at one offset", send(0, 1, 0) + send(1, 2, 0) + poll("[0 2]"), "1 lost-write, 1 inconsistent-offsets"},
		{"log", "never sent", poll("[0 1]"), "1 phantom"},
		{"log", "rejected send", "0 invoke send [[:send 7 1]] | 0 fail send [[:send 7 1]] |" + poll("[0 1]"), "1 aborted-read"},
		{"log", "indeterminate send", "0 invoke send [[:send 7 1]] | 1 invoke send [[:send 7 2]] |" + poll("[0 2]"), "valid"},
		{"log", "sent backwards", send(0, 1, 1) + send(0, 2, 0) + poll("[0 2] [1 1]"), "1 nonmonotonic-send"},
		{"log", "sent backwards by two processes", send(0, 1, 1) + send(1, 2, 0) + poll("[0 2] [1 1]"), "1 nonlinearizable"},
		{"log", "concurrent sends", "0 invoke send [[:send 7 1]] |" + send(1, 2, 1) + "0 ok send [[:send 7 [0 1]]] |" + poll("[0 1] [1 2]"), "valid"},
		{"log", "backwards, without offsets", "0 send [[:send 7 1]] | 0 send [[:send 7 2]] |" + poll("[0 2] [1 1]"), "1 nonmonotonic-send"},
		{"log", "lost, without offsets", "0 send [[:send 7 1]] | 0 send [[:send 7 2]] |" + poll("[1 2]"), "1 lost-write"},
		{"log", "indeterminate send, too early", send(0, 1, 1) + "0 invoke send [[:send 7 2]] |" + poll("[0 2] [1 1]"), "1 nonmonotonic-send"},
		{"log", "indeterminate send, late", "0 invoke send [[:send 7 1]] | 0 info send nil |" + send(0, 2, 0) + poll("[0 2] [1 1]"), "valid"},
		{"log", "still catching up", threeSends + "9 assign [7] |" + poll("") + "|" + poll("[0 1]"), "unknown"},
		{"log", "a new consumer has no keys", threeSends + "8 assign [7] |" + "9 poll [[:poll]] -> [[:poll {}]]", "unknown"},
		{"log", "without assignments, consumers have all keys", threeSends + "9 poll [[:poll]] -> [[:poll {}]]", "3 unseen"},
		{"log", "one key is at its end", send(0, 1, 0) + "0 send [[:send 8 1]] | 9 poll [[:poll]] -> [[:poll {7 [] 8 [[0 1]]}]]", "1 unseen"},
		{"log", "skips after a failed poll", threeSends + poll("[0 1]") + "| 9 invoke poll nil | 9 fail poll nil |" + poll("[2 3]") + pollAll, "1 poll-skip"},
		{"log", "after an indeterminate poll", threeSends + poll("[0 1]") + "| 9 invoke poll nil | 9 info poll nil |" + poll("[2 3]") + pollAll, "valid"},
		{"log", "skips", threeSends + poll("[0 1]") + "|" + poll("[2 3]") + pollAll, "1 poll-skip"},
		{"log", "goes back", threeSends + poll("[0 1]") + "| 9 assign [7 8] |" + poll("[0 1]") + pollAll, "1 nonmonotonic-poll"},
		{"log", "reassigned", threeSends + poll("[0 1]") + "| 9 assign [8] | 9 assign [7] |" + poll("[0 1]") + pollAll, "valid"},
		{"log", "seeks", threeSends + poll("[0 1]") + "| 9 assign [7] :seek-to-beginning? true |" + poll("[0 1]") + pollAll, "valid"},
		{"log", "crashed", threeSends + poll("[0 1]") + "| 9 invoke crash nil | 9 info crash nil |" + poll("[0 1]") + pollAll, "valid"},
		{"log", "subscribed", threeSends + "9 subscribe [7] |" + poll("[0 1]") + "|" + poll("[2 3]") + "|" + poll("[0 1]") + pollAll, "valid"},
		{"log", "subscribed, in one poll", threeSends + "9 subscribe [7] |" + poll("[1 2] [0 1]") + pollAll, "1 nonmonotonic-poll"},
		{"log", "rebalanced during the poll", threeSends + poll("[1 2] [0 1]") + " :rebalance-log [{:type :revoked :keys [7]}]" + pollAll, "valid"},
		{"log", "no rebalance", threeSends + poll("[1 2] [0 1]") + " :rebalance-log {:before [] :during []}" + pollAll, "1 nonmonotonic-poll"},
		{"log", "gone from the final read", send(0, 1, 0) + poll("[0 1]") + "|" + poll("") + " :from 0 :end 0 :final? true",
			"1 lost-write, 1 rolled-back-read, 1 nonlinearizable"},
		{"log", "removed by retention", send(0, 1, 0) + poll("") + " :from 0 :start 1 :end 1 :final? true", "valid"},
		{"log", "beyond the end", send(0, 1, 0) + poll("[0 1]") + " :from 0 :end 0 :final? true", "1 uncommitted-read"},
	} {
		t.Run(c.model+": "+c.name, func(t *testing.T) {
			model, initial, _ := strings.Cut(c.model, " ")
			res, err := models.Check(t.Context(), parseHistory(t, c.ops), models.Options{Model: model, Initial: jepsen.Value(initial)})
			require.NoError(t, err)
			require.Equal(t, c.want, summarize(res), "%+v", res)
			require.NotContains(t, fmt.Sprint(res), "%!")
		})
	}
}

func TestFewOfManyKeysMayEndWithoutARead(t *testing.T) {
	for _, c := range []struct {
		read, unread int
		opts         models.Options
		want         string
	}{
		{2, 1, models.Options{}, "unknown"},
		{3, 1, models.Options{}, "valid"},
		{74, 26, models.Options{}, "unknown"},
		{1, 9, models.Options{AllowUnread: true}, "valid"},
	} {
		var ops []string
		for key := range c.read + c.unread {
			ops = append(ops, fmt.Sprintf("0 write [%d 1]", key))
			if key < c.read {
				ops = append(ops, fmt.Sprintf("0 read [%d nil] -> [%[1]d 1]", key))
			}
		}
		res, err := models.Check(t.Context(), parseHistory(t, strings.Join(ops, "|")), c.opts)
		require.NoError(t, err)
		require.Equal(t, c.want, summarize(res), "%+v", c)
	}
}

func TestIgnoredNilReadStillFollowsItsWrite(t *testing.T) {
	res, err := models.Check(t.Context(), parseHistory(t, "0 write 1 | 0 read nil"), models.Options{IgnoreNilReads: true})
	require.NoError(t, err)
	require.Equal(t, "valid", summarize(res))
}

func TestOneValueFillsALog(t *testing.T) {
	var pairs strings.Builder
	for offset := range 300_000 { // a quadratic check would take minutes
		fmt.Fprintf(&pairs, "[%d 1]", offset)
	}
	res, err := models.Check(t.Context(), parseHistory(t, send(0, 1, 0)+poll(pairs.String())), models.Options{})
	require.NoError(t, err)
	require.Equal(t, "1 duplicate", summarize(res))
}

func TestNotesMentionOtherModelsVerdicts(t *testing.T) {
	for _, c := range []struct{ model, ops, want string }{
		{"queue", "0 enqueue 1 | 0 enqueue 2 | 1 dequeue nil -> 2", "--as unordered-queue, which finds no anomaly"},
		{"queue", "0 enqueue 1 | 1 dequeue nil -> 2", ""},
		{"total-queue", "0 enqueue 1 | 1 drain nil -> [1 1]", "duplicate deliveries"},
	} {
		res, err := models.Check(t.Context(), parseHistory(t, c.ops), models.Options{Model: c.model})
		require.NoError(t, err)
		require.Contains(t, strings.Join(res.Notes, "\n"), c.want, c.ops)
		require.Equal(t, c.want == "", len(res.Notes) == 0, c.ops)
	}
}

func TestModelIsInferredOrRejected(t *testing.T) {
	for ops, want := range map[string]string{
		"0 read nil": "register",
		"0 write 1 -> {:v 1} | 0 read nil -> {:v 1}": "register",
		"0 write 1 | 0 cas [1 2]":                    "cas-register",
		"0 txn [[:read :x nil]]":                     "multi-register",
		"0 add [1 1] | 0 read [1 nil] -> [1 1]":      "counter",
		"0 add [1 1] | 0 read [1 nil] -> [1 #{1}]":   "set",
		"0 assign [1] | 0 crash nil | " + poll(""):   "log",
		"0 read nil -> [] | 0 broadcast 1":           "--as set, set-full or linearizable-set",
		"0 add 1":                                    "--as set or counter",
		"0 enqueue 1":                                "--as queue, unordered-queue or total-queue",
		"0 write 1 | 0 read nil -> #{1}":             "no model fits",
		"0 frob 1":                                   "no model fits the functions frob",
		"0 cas 1":                                    "line 2: a cas of 1 (want [old new])",
		"0 write 1 | 0 cas [1 2 3]":                  "a cas of [1 2 3] (want [old new])",
		"0 send 1":                                   "a send of 1 (want [[:send key value]",
		"0 txn [[:append 1 1]]":                      "list-append",
		"0 read [[:r 1 nil]]":                        "long-fork",
		"0 txn [[:send 1 1] [:poll]]":                "log",
		"0 send [[:send 1 1]] -> [[:send 1 [0 2]]]":  "the send of 1 completes as",
	} {
		res, err := models.Check(t.Context(), parseHistory(t, ops), models.Options{})
		if err != nil {
			require.ErrorContains(t, err, want)
			require.NotContains(t, models.Names(), want)
		} else {
			require.Equal(t, want, res.Model, ops)
		}
	}
}

func TestWrongModelIsRejected(t *testing.T) {
	h := parseHistory(t, "0 write 1 | 0 cas [1 2] | 0 read nil -> 2")
	for _, model := range models.Names() {
		_, err := models.Check(t.Context(), h, models.Options{Model: model})
		if model != "cas-register" {
			require.ErrorContains(t, err, "(want --as cas-register)", model)
		}
	}
}

func TestIndependentIsForced(t *testing.T) {
	res, err := models.Check(t.Context(), parseHistory(t, "0 write [:a 1] | 0 write [:b 2] | 0 read nil -> [:a 1] | 0 read nil -> [:b 2]"), models.Options{Model: "register", Independent: true})
	require.NoError(t, err)
	require.Equal(t, "valid", summarize(res))
	require.Equal(t, 2, res.Keys)
}

func TestSearchTimeoutIsUnknown(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	res, err := models.Check(ctx, parseHistory(t, "0 acquire nil | 1 acquire nil"), models.Options{})
	require.NoError(t, err)
	require.Equal(t, "unknown", summarize(res))
	require.Contains(t, res.Undecided[0], "timed out")
}

// FuzzCheck checks that no history makes a model panic, and that every anomaly has a witness.
func FuzzCheck(f *testing.F) {
	for _, ops := range [][2]string{
		{"send [[:send 1 2]]", "poll [[:poll {1 [[0 2] [nil 3]]}]]"}, {"cas [1 [0 2]]", "read [1 2]"}, {"enqueue 1", "drain [1 2]"},
		{"add 1", "read #{1}"}, {"txn [[:write :x 1]]", "txn [[:read :x 1]]"}, {"transfer {}", "read {1 2}"}, {`append "a"`, `get "ab"`},
	} {
		var text string
		for i, op := range ops {
			text += fmt.Sprintf("%d :invoke :%s\n%[1]d :ok :%s\n", i, op)
		}
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		h, err := jepsen.Read(text, nil)
		if err != nil || len(h.Ops) > 12 {
			return
		}
		for _, model := range append(models.Names(), "") {
			if res, err := models.Check(t.Context(), h, models.Options{Model: model}); err == nil {
				for _, a := range res.Anomalies {
					require.NotEmpty(t, a.Witnesses)
				}
			}
		}
	})
}
