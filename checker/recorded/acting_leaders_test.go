package recorded_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// scriptedRun has an event every 100 ms. A digit is a write that this node acknowledges, "[" and "]" enclose
// a partition of n1, and "." does nothing. A sample shows n1 as the leader for "a", n2 for "b", and both for
// "c". "e" is like "c", with an epoch. "r" is a write that n2 rejects, and "!" a failed recovery.
func scriptedRun(script string, isLog bool) *recorded.Run {
	b, began := histtest.New(), int64(0)
	for i, event := range script {
		at := time.Duration(i+1) * 100 * time.Millisecond
		b.At(at)
		sample := histories.Observation{Asked: int64(at), Answered: int64(at), Leader: "n1"}
		switch event {
		case '.':
		case '[':
			b.Did(histories.NewInject("partition", histories.Event{Strike: 1, Harm: histories.HarmNone, Traits: histories.CutsNetwork}, "n1"))
			began = int64(at)
		case ']':
			heal := histories.NewHeal("partition", 1, "n1")
			heal.Event.Apart = &histories.Apart{From: began, To: int64(at)}
			b.Did(heal)
		case 'r':
			b.Did(histories.NewNote(histories.NoteRejectedWrite, "n2"))
		case '!':
			b.Recovered("n2 is also leader")
		case 'a', 'b', 'c', 'e':
			if event == 'b' {
				sample.Leader = "n2"
			} else if event != 'a' {
				sample.Logs = []histories.ReplicaLog{{Node: "n2", AtLeast: true, Leads: true}}
			}
			if event == 'e' {
				sample.Epoch = new(int64(2))
			}
			b.Did(histories.NewObservedNote(histories.Event{Observations: []histories.Observation{sample}}))
		default:
			if node := "n" + string(event); isLog {
				b.Send(i%3, 0, int64(i+1)).On(node).OK(int64(i))
			} else {
				b.Enqueue(i%3, int64(i+1)).On(node).Done()
			}
		}
	}
	return recorded.Of(b.History())
}

func TestLeadersFollowFromAcknowledgements(t *testing.T) {
	long := strings.Repeat(".", 60)
	for name, c := range map[string]struct {
		script, leaders string
		splitBrains     int
	}{
		"both sides of a partition":       {"r111[1212]22", "n1 n2", 1},
		"a failover":                      {"r111[1222]22", "n1 n2", 0},
		"a failover and a failback":       {"r111[22]11", "n1 n2 n1", 0},
		"both, after the fault":           {"r111[]" + strings.Repeat("12", 5), "n1 n2", 1},
		"two split brains":                {"r111[1212]2" + long + "212121212", "n1 n2 n1", 2},
		"no leader":                       {"r123[1212]12", "", 0},
		"followers may forward":           {"111[1212]12", "", 0},
		"a rejection during a fault":      {"111[r1212]12", "", 0},
		"a third node may forward":        {"r111[1313]12", "", 0},
		"followers forward":               {"a123123123123a[a11a]", "n1", 0},
		"a former leader forwards":        {"a111a[]b" + strings.Repeat("12", 9) + "b", "n1 n2", 0},
		"two claims, and both write":      {"a123a[c1212c]b22b", "n1 n2", 1},
		"a stale claim":                   {"a123a[c222c]b22b", "n1 n2", 0},
		"two claims that never end":       {"a111a[c111c]c!", "n1 n2", 1},
		"two writers that never stop":     {"a111a[c1212c]c!", "n1 n2", 1},
		"a deposed leader in an old term": {"a111a[e12e]e!", "n1 n2", 0},
	} {
		for _, isLog := range []bool{false, true} {
			run := scriptedRun(c.script, isLog)
			var leaders []string
			for _, p := range run.ActingLeaders(0).Periods {
				leaders = append(leaders, p.Node)
			}
			require.Equal(t, c.leaders, strings.Join(leaders, " "), name)
			require.Len(t, run.SplitBrains(), c.splitBrains, name)
		}
	}
}
