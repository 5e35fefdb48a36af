package extsort

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOrderMatchesStandardSort(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	r := rand.New(rand.NewPCG(1, 2))
	for _, limit := range []int{100, 40_000, 1 << 30} {
		for _, n := range []int{0, 1, 33, 3000} {
			for _, mask := range []Key{{}, {0, 0xfff}, {0x300, 1 << 63}, {^uint64(0), ^uint64(0)}} {
				text := func(k Key) string { return fmt.Sprint(k) + strings.Repeat("x", int(k.Lo%900)) }
				s := New(limit)
				var want, got []Key
				for range min(n, limit) {
					k := Key{r.Uint64() & mask.Hi, r.Uint64() & mask.Lo}
					want = append(want, k)
					s.Add(k, []byte(text(k)))
				}
				for s.Sort(); s.Next(); {
					require.Equal(t, text(s.Key), string(s.Data))
					got = append(got, s.Key)
				}
				slices.SortFunc(want, func(a, b Key) int { return cmp.Or(cmp.Compare(a.Hi, b.Hi), cmp.Compare(a.Lo, b.Lo)) })
				require.Equal(t, want, got)
				require.NoError(t, s.Err())
				require.Equal(t, limit < 1<<20 && n == 3000, s.file != nil && n == 3000)
				left, err := os.ReadDir(dir)
				require.NoError(t, err)
				require.Empty(t, left, "the temporary file must already be unlinked")
				s.Close()
			}
		}
	}
}

func TestTempFileErrorIsReported(t *testing.T) {
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "absent"))
	s := New(100)
	for i := range uint64(20) {
		s.Add(Key{Lo: i}, []byte("record"))
	}
	s.Sort()
	require.False(t, s.Next(), "a failed sort must not return partial results")
	require.ErrorContains(t, s.Err(), "TMPDIR")
}
