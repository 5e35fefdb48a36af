package memory

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

// Whatever two shards have saved before they finish, the history ends up as without those saves.
func TestAddReplacesUnfinishedFailures(t *testing.T) {
	old, origin, consequence := violation("old"), violation("origin", "consequence"), violation("consequence")
	first, second := observed("1/2", consequence, old, origin), observed("2/2", old)
	var direct, stepwise History
	for _, h := range []*History{&direct, &stepwise} {
		h.Add(day(1), observed("1/1", old))
	}
	stepwise.AddUnfinished(day(2), observed("1/2", consequence))
	stepwise.AddUnfinished(day(2), second)
	stepwise.AddUnfinished(day(2), observed("1/2", consequence, old))
	require.Equal(t, 2, stepwise.withID(old.ID).Last().Count)
	require.Equal(t, 1, stepwise.withID(consequence.ID).Last().Count)
	require.Equal(t, consequence.Plan, stepwise.withID(consequence.ID).Plan, "the next night can rerun it")

	var encoded []string
	for _, h := range []*History{&direct, &stepwise} {
		h.Add(day(2), first)
		h.Add(day(2), second)
		b, err := json.Marshal(h)
		require.NoError(t, err)
		encoded = append(encoded, string(b))
	}
	require.JSONEq(t, encoded[0], encoded[1])
}
