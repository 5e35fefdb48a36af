package canary

import (
	"bytes"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment/live"
	"github.com/assay-project/assay/harness/env/external"
	"github.com/assay-project/assay/histories"
)

func identityFor(addrs ...string) Identity { return Identity{Target: "kafka", Bootstrap: addrs} }

func openState(t *testing.T, dir string, id Identity) *State {
	s, err := OpenState(dir, id)
	require.NoError(t, err)
	s.OnWriteError = func(err error) { assert.NoError(t, err) }
	s.SetTopicInfo(TopicInfo{Topic: external.Topic{Name: "t"}, Addrs: []string{"advertised:1"}})
	return s
}

func (s *State) acknowledge(values ...int64) {
	for _, v := range values {
		op := histories.New(histories.Invoke, 0, histories.Send)
		op.Value = v
		s.observe(&op)
		op.Type, op.Offset = histories.OK, v
		s.observe(&op)
	}
}

func TestStateBelongsToOneClusterAndTopic(t *testing.T) {
	for name, c := range map[string]struct {
		id      Identity
		resumes bool
	}{
		"reordered":      {identityFor("B:1", "a:1"), true},
		"replaced node":  {identityFor("b:1", "c:1"), true},
		"node's address": {identityFor("advertised:1"), true},
		"other settings": {Identity{Target: "kafka", Bootstrap: []string{"a:1"}, Settings: "x"}, true},
		"other cluster":  {identityFor("a:2"), false},
		"other topic":    {Identity{Target: "kafka", Bootstrap: []string{"a:1"}, Topic: "x"}, false},
		"other prefix":   {Identity{Target: "kafka", Bootstrap: []string{"a:1"}, Prefix: "x"}, false},
	} {
		dir := t.TempDir()
		s := openState(t, dir, identityFor("a:1", "b:1"))
		s.acknowledge(1)
		require.NoError(t, s.Close())
		s = openState(t, dir, c.id)
		require.Equal(t, c.resumes, len(s.inheritedSends()) > 0, name)
		require.NoError(t, s.Close())
	}
}

func TestConcurrentCanariesKeepTheirOwnStates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, other := t.TempDir(), identityFor("a:1")
		other.Settings = "acks=1"
		open := func(ids ...Identity) (paths []string) {
			for _, id := range ids {
				s := openState(t, dir, id)
				defer s.Close()
				paths = append(paths, s.Path())
			}
			return paths
		}
		first, second := open(identityFor("a:1"), other, identityFor("a:1")), open(other, identityFor("a:1"), identityFor("a:1"))
		require.NotEqual(t, first[0], first[2])
		require.ElementsMatch(t, first, second)
		require.Equal(t, first[1], second[0])
	})
}

func TestDamagedStateKeepsItsIntactLines(t *testing.T) {
	for name, c := range map[string]struct {
		change  func([]byte) []byte
		sends   int
		damaged bool
	}{
		"intact":        {func(b []byte) []byte { return b }, 3, false},
		"torn append":   {func(b []byte) []byte { return b[:len(b)-9] }, 2, false},
		"changed digit": {func(b []byte) []byte { return bytes.Replace(b, []byte("[2]"), []byte("[7]"), 1) }, 2, true},
		"truncated":     {func(b []byte) []byte { return b[:bytes.IndexByte(b, '\n')+1] }, 0, true},
		"empty":         {func([]byte) []byte { return nil }, 0, true},
	} {
		dir := t.TempDir()
		s := openState(t, dir, identityFor("a:1"))
		s.acknowledge(1, 2)
		s.forget(nil)
		s.acknowledge(3)
		content, err := os.ReadFile(s.Path()) // as a kill leaves it
		require.NoError(t, err)
		require.NoError(t, s.Close())
		require.NoError(t, os.WriteFile(s.Path(), c.change(content), 0o600))
		s = openState(t, dir, identityFor("a:1"))
		require.Len(t, s.inheritedSends()[0], c.sends, name)
		require.Equal(t, c.damaged, s.Damage != "", name)
		require.NoError(t, s.Close())
	}
}

func TestStateRecoversFromWriteErrors(t *testing.T) {
	dir, failures := t.TempDir(), 0
	s := openState(t, dir, identityFor("a:1"))
	s.OnWriteError = func(error) { failures++ }
	require.NoError(t, s.file.Close())
	s.acknowledge(1, 2)
	require.True(t, s.Failing())
	s.forget(nil)
	require.False(t, s.Failing())
	require.Equal(t, 1, failures)
	require.NoError(t, s.Close())
	s = openState(t, dir, identityFor("a:1"))
	require.Len(t, s.inheritedSends()[0], 2)
	require.NoError(t, s.Close())
}

func TestInheritedSendsAreBounded(t *testing.T) {
	var acks []*ackedSend
	for offset := range int64(3 * live.OverlapSends) {
		acks = append(acks, &ackedSend{Offsets: []int64{offset}})
	}
	for age, want := range map[time.Duration]int{0: live.OverlapSends + live.MaxSamples, live.OverlapTime: live.MaxSamples} {
		r := &Rechecker{began: time.Now().Add(-age)}
		require.InDelta(t, want, len(acks)-len(r.surplusSends(acks, 1)), 5)
	}
}
