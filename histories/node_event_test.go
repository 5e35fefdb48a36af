package histories

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNodeEventsComeBack(t *testing.T) {
	all := []NodeEvent{
		{Time: 1, Node: "n1", Kind: NodeOpened, Leading: true, Joining: true, Group: 2, Epoch: 3, End: 120, Chain: 1<<64 - 1},
		{
			Time: 2, Node: "n2", Kind: NodeAppended, Late: true, Epoch: 3, From: 120, End: 300, Chain: 7, Leader: 2, Topic: 9, Part: 1, Offset: 5, Last: 6,
			Producer: -1, Generation: 1, Sequence: 4,
		},
		{Time: 3, Node: "n1", Kind: NodeServed, Topic: 9},
		{Time: 4, Node: "n1", Kind: NodeAppended, Makes: 9, Name: `a "topic"`},
		{Time: 5, Node: "n1", Kind: NodeAppended, Deletes: 9, Name: "log"},
	}
	var file []byte
	for i := range all {
		line := AppendNodeEvent(nil, &all[i])
		require.True(t, json.Valid(line), string(line))
		file = append(append(file, line...), '\n')
	}
	got, err := DecodeNodeEvents(file)
	require.NoError(t, err)
	require.Equal(t, all, got)

	got, err = DecodeNodeEvents(file[:len(file)-3])
	require.NoError(t, err, "a killed process leaves a line that is truncated")
	require.Equal(t, all[:len(all)-1], got)
}

// A long event log reads the same whether it is packed or not. A packed one that is cut short is
// an error: no killed process leaves one, so events are missing that the judge needs.
func TestNodeEventsOfARun(t *testing.T) {
	var (
		all    []NodeEvent
		plain  []byte
		packed bytes.Buffer
	)
	for i := range 3000 {
		all = append(all, NodeEvent{Time: int64(i), Node: "n1", Kind: NodeAppended})
		if i == 2000 {
			all[i].Name = strings.Repeat("longer than the buffer", 5000)
		}
		plain = append(AppendNodeEvent(plain, &all[i]), '\n')
	}
	z := gzip.NewWriter(&packed)
	z.Write(plain)
	require.NoError(t, z.Close())
	read := func(name string, file []byte) ([]NodeEvent, error) {
		run, err := NewStore(t.TempDir()).Create(RunName{Mode: "m", Workload: "w"})
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(run.Path(name), file, 0o644))
		return run.ReadNodeEvents()
	}
	for name, file := range map[string][]byte{EventsFile: append(plain, `{"t":30`...), EventsFile + ".gz": packed.Bytes()} {
		got, err := read(name, file)
		require.NoError(t, err, name)
		require.Equal(t, all, got, name)
	}
	_, err := read(EventsFile+".gz", packed.Bytes()[:packed.Len()/2])
	require.ErrorContains(t, err, "the gzip file is truncated")
	_, err = read(EventsFile, append(plain, "{}\n"...))
	require.ErrorContains(t, err, "line 3001")
}

// The size of a file is only a hint: a huge one with few events takes little memory.
func TestRoomFollowsWhatWasDecoded(t *testing.T) {
	full := make([]int, 1000)
	require.InDelta(t, maxGrowth*1000, cap(withRoom(full, 50_000, 1<<50)), 16)
	require.InDelta(t, 3300, cap(withRoom(full, 50_000, 150_000)), 16)
	require.InDelta(t, 2000, cap(withRoom(full, 50_000, 0)), 16)
}

func TestNodeEventsAreChecked(t *testing.T) {
	for _, line := range []string{
		`{"t":1,"node":"n1"}`, `{"t":1,"did":"opened"}`, `{"t":1,"node":"n1","did":"slept"}`, `{"t":1,"node":"n1","did":"cut","size":3}`,
		`{"t":1,"node":"n1","did":"cut"}}`, `{"t":1,"node":"n1","did":"cut","chain":"xyz"}`, `{`, ``,
	} {
		_, err := DecodeNodeEvents([]byte(line + "\n"))
		require.Error(t, err, line)
	}
}

func FuzzNodeEvents(f *testing.F) {
	f.Add([]byte(`{"t":1,"node":"n1","did":"cut","end":3}` + "\n"))
	f.Fuzz(func(t *testing.T, file []byte) {
		all, err := DecodeNodeEvents(file)
		if err != nil {
			return
		}
		var again []byte
		for i := range all {
			again = append(AppendNodeEvent(again, &all[i]), '\n')
		}
		got, err := DecodeNodeEvents(again)
		require.NoError(t, err)
		require.Equal(t, all, got)
	})
}
