package memory

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func contentOf(t *testing.T, file string) string {
	b, err := os.ReadFile(file)
	require.NoError(t, err)
	return string(b)
}

func fileWith(t *testing.T, content string) string {
	file := filepath.Join(t.TempDir(), "past.json")
	require.NoError(t, os.WriteFile(file, []byte(content), 0o644))
	return file
}

func TestFormat1IsMigrated(t *testing.T) {
	file := fileWith(t, contentOf(t, "../../../ci/released/testdata/nights/5185948e.json"))
	before, warning := Load(file)
	require.Empty(t, warning)
	require.Len(t, before.Problems, 3)
	row := before.Problems[0]
	require.Equal(t, "matrix --env sim --rows VMS-01 --seeds 1 --seed 1000", strings.Join(row.Command, " "))
	require.Equal(t, 1, row.CleanReruns)
	require.Equal(t, 37, before.Nights[0].Counts["clean"])

	s := violation("a")
	s.Of = row.ID
	_, _, err := Update(t.Context(), file, nil, day(1), observed("1", s))
	require.NoError(t, err)
	after, _ := Load(file)
	require.Equal(t, before.Nights, after.Nights[:2])
	require.Equal(t, before.Problems[1:], after.Problems[:2])
	require.Equal(t, "2027-01-01", date(after.Report(day(1).StartTime).Ongoing[0].First.Night))
}

func TestUnreadableFileIsReportedAndKept(t *testing.T) {
	for content, isReplaced := range map[string]bool{
		"": true, "\x00\x00": true, "{\n \"past_fo": true, `{"failed": [{"ar`: true,
		`{"past_format": 2, "nights": [], "problems": [null]}`: true,
		`{"past_format": 4, "nights": 5}`:                      false,
		`{"hotel": "x", "nights": [{"price": 90}]}`:            false,
		`{"out": "hunt"}`: false, "name: broker": false, "null": false,
	} {
		file := fileWith(t, content)
		_, warning := Load(file)
		require.Contains(t, warning, "could not be read", content)
		h, _, err := Update(t.Context(), file, nil, day(1), observed("1", violation("a")))
		require.Len(t, h.Report(day(1).StartTime).New, 1)
		require.Equal(t, isReplaced, err == nil, content)
		if isReplaced {
			backups, _ := filepath.Glob(file + ".damaged-*")
			file = backups[0]
		}
		require.Equal(t, content, contentOf(t, file))
	}
}

func TestConcurrentShardsLoseNothing(t *testing.T) {
	file := filepath.Join(t.TempDir(), "new", "past.json")
	_, warning := Load(file)
	require.Contains(t, warning, "no history")
	var shards sync.WaitGroup
	for i := range 4 {
		shards.Go(func() {
			_, _, err := Update(t.Context(), file, nil, day(1), observed(fmt.Sprint(i), violation("a")))
			assert.NoError(t, err)
		})
	}
	shards.Wait()
	h, _ := Load(file)
	require.Equal(t, 4, h.Problems[0].Last().Count)
}

func TestStoredCommandsTestOnlyTheReferenceBroker(t *testing.T) {
	for command, isKept := range map[string]bool{
		"hunt --any-settings --set all-ack=true --seed 1": true, "matrix --env docker --rows VMS-01": true,
		"clean": false, "run --bootstrap localhost:1": false, "run --env external": false, "run --target x.yaml": false,
		"run --program=x": false, "run --store x": false, "run --seed --compose": false, "run --seed\n1": false,
	} {
		args, _ := json.Marshal(strings.Split(command, " "))
		h, _ := Load(fileWith(t, fmt.Sprintf(`{"failed": [{"args": %s, "since": "2030-01-01"}], "nights": null}`, args)))
		require.Equal(t, isKept, h.Problems[0].Command != nil, command)
	}
}

// Any history that decodes can be extended, shown and stored again.
func FuzzHistory(f *testing.F) {
	seed := new(History)
	seed.Add(day(1), observed("1", violation("a", "b")))
	b, _ := json.Marshal(seed)
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		var h History
		if json.Unmarshal(b, &h) != nil {
			return
		}
		h.Add(day(2), observed("1", violation("a")))
		r := h.Report(day(2).StartTime)
		require.NotEmpty(t, r.Text()+r.Markdown()+string(r.HTML()))
		stored, err := json.Marshal(&h)
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(stored, &h))
	})
}
