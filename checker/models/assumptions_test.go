package models_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/models"
	"github.com/assay-project/assay/histories/jepsen"
)

func TestValidVerdictNotesAssumedInitialValue(t *testing.T) {
	for _, c := range []struct {
		ops     string
		initial jepsen.Value
		noted   bool
	}{
		{"0 read nil -> 0 | 0 write 1", "", true},
		{"0 read nil -> 0 | 0 write 1", "0", false},
		{"0 read nil | 0 write 1", "", false},
		{"0 cas [0 1]", "", true},
		{"0 cas [nil 1]", "", true},
		{"0 invoke cas [0 1] | 1 read nil -> 1", "", true},
		{"0 write [1 0] | 0 read [1 nil] -> [1 0] | 0 read [2 nil] -> [2 0]", "", true},
		{"0 write 0 | 0 read nil -> 0", "", false},
		{"0 invoke write 0 | 1 read nil -> 0", "", false},
		{"0 txn [[:read :x nil]] -> [[:read :x 0]]", "", true},
		{"0 txn [[:write :x 0]] | 0 txn [[:read :x nil]] -> [[:read :x 0]]", "", false},
		{"0 add 2 | 0 read nil -> 2", "", true},
		{"0 read nil -> 0 | 0 add 2 | 0 read nil -> 2", "", false},
		{"0 read nil -> {0 3} | 0 transfer {} | 0 read nil -> {0 1 1 2}", "", true},
		{"0 transfer {} | 0 read nil -> {0 1 1 2}", "3", false},
	} {
		res, err := models.Check(t.Context(), parseHistory(t, c.ops), models.Options{Initial: c.initial, AllowUnread: true})
		require.NoError(t, err)
		require.Equal(t, "valid", summarize(res), c.ops)
		require.Equal(t, c.noted, strings.Contains(strings.Join(res.Notes, "\n"), "--initial"), c.ops)
	}
}

func TestTextHistoriesLackFields(t *testing.T) {
	const stale = "0 add 2 | 1 read nil -> 0 | 0 read nil -> 2 | 1 read nil -> "
	polled := send(0, 1, 0) + "9 assign [7] |" + poll("[0 1]") + "|"
	for _, c := range []struct{ model, ops, want, wantNote string }{
		{"", stale + "2", "unknown", "--as eventual-counter"},
		{"counter", stale + "2", "1 out-of-bounds", ":final?"},
		{"eventual-counter", stale + "2", "valid", "not final"},
		{"", stale + "1", "2 out-of-bounds", ""},
		{"eventual-counter", stale + "1", "1 out-of-bounds", ""},
		{"", stale + "2 | 2 add 1", "1 out-of-bounds", ""},
		{"eventual-counter", stale + "2 | 2 add 1", "unknown", "no final read"},
		{"", polled + "9 assign [7] |" + poll("[0 1]"), "unknown", ":seek-to-beginning?"},
		{"", polled + poll("[0 1]"), "1 nonmonotonic-poll", ""},
	} {
		var text strings.Builder
		for _, o := range parseHistory(t, c.ops).Ops {
			text.WriteString(string(o.Process) + "\t:invoke\t:" + o.F + "\t" + string(o.In) + "\n")
			text.WriteString(string(o.Process) + "\t:ok\t:" + o.F + "\t" + string(o.Out) + "\n")
		}
		h, err := jepsen.Read([]byte(text.String()), nil)
		require.NoError(t, err)
		res, err := models.Check(t.Context(), h, models.Options{Model: c.model})
		require.NoError(t, err)
		require.Equal(t, c.want, summarize(res), c.ops)
		require.Contains(t, strings.Join(append(res.Notes, res.Undecided...), "\n"), c.wantNote, c.ops)
	}
}
