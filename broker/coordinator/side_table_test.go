package coordinator

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// Nodes keep this file across upgrades. The fixture must never be made anew.
func TestSideFileFormat(t *testing.T) {
	var want table
	want.put(string(offsetKey("g", position{"t", 2})), entry{offset{41, 3, "m", [16]byte{7}, time.UnixMilli(1000)}.value(), 1e9, 3})
	want.put(string(consumersKey("g")), entry{asJSON(consumersState{Epoch: 5}), 2e9, -1})
	want.put(string(classicKey("gone")), entry{nil, 3e9, -1})
	stored, err := os.ReadFile("testdata/offsets-1")
	require.NoError(t, err)
	require.Equal(t, stored, sideFile().Encode(want.encode()))

	content, err := sideFile().Decode(stored)
	require.NoError(t, err)
	got, err := decodeTable(content)
	require.NoError(t, err)
	require.Equal(t, want, got)
	require.Len(t, content, got.bytes)
	_, err = decodeTable(content[:len(content)-1])
	require.ErrorIs(t, err, errTable)
}

func TestMergeKeepsTheLaterRecordOfEachKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		put := func(to *table, key string, value []byte) { to.write(Record{[]byte(key), value}, -1) }
		var a table
		a.put("ahead", entry{value: []byte("a"), at: time.Now().Add(time.Hour).UnixNano()})
		b := a.clone()
		put(&b, "ahead", []byte("b"))
		require.True(t, a.merge(b), "b knew a's record, so its own is later, though its clock is behind")
		require.False(t, a.merge(b))

		time.Sleep(2 * time.Hour)
		for _, key := range []string{"x", "y", "deleted"} {
			put(&a, key, []byte("a"))
		}
		time.Sleep(time.Second)
		put(&b, "x", []byte("b"))
		put(&b, "y", []byte("b"))
		put(&b, "deleted", nil)
		time.Sleep(time.Second)
		put(&a, "y", []byte("a"))
		require.True(t, a.merge(b))
		require.True(t, b.merge(a))
		require.True(t, a.equal(b))
		for key, want := range map[string][]byte{"ahead": []byte("b"), "x": []byte("b"), "y": []byte("a"), "deleted": nil} {
			require.Equal(t, want, a.entries[key].value, key)
		}

		a.forget(time.Now().Add(-time.Minute))
		require.Len(t, a.entries, 4)
		a.forget(time.Now())
		require.Len(t, a.entries, 3)
		require.Len(t, a.encode(), a.bytes)
	})
}
