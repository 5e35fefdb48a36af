package disktrace

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKindOmitsNumbersAndGeneratedNames(t *testing.T) {
	for path, want := range map[string]string{
		"meta":                             "meta",
		"db/000123.log":                    "db/N.log",
		"wal/0000000000000001-00af.wal":    "wal/N-N.wal",
		"version-2/log.20000000a":          "version-N/log.N",
		"state.tmp8237":                    "state.tmpN",
		"snap.tmp.xK3bQz":                  "snap.tmp.N",
		"S-R3F-vFPZeawI/msgs":              "S-RNF-N/msgs",
		"config/consumerOffset.json":       "config/consumerOffset.json",
		"snapshot12":                       "snapshotN",
		"a b@c,d=e:f":                      "a_b_c_d_e_f",
		"pg_wal/00000001000000000000000A":  "pg_wal/N",
		"topic-3/00000000000000000042.log": "topic-N/N.log",
	} {
		kind := Step{OpSync, path}.Kind()
		require.Equal(t, want, kind.Path)
		parsed, err := ParseStep(kind.String())
		require.NoError(t, err)
		require.Equal(t, kind, parsed)
	}
}

func TestKindMayOmitDirectories(t *testing.T) {
	kind, err := ParseStep("rename=log-7.tmp")
	require.NoError(t, err)
	require.True(t, kind.Includes(Step{OpRename, "wal/log-12.tmp"}))
	require.False(t, kind.Includes(Step{OpRename, "wal/old-log-12.tmp"}))
	require.False(t, kind.Includes(Step{OpDelete, "log-12.tmp"}))
	require.True(t, Step{OpRename, AnyFile}.Includes(Step{OpRename, "wal/log-12.tmp"}))
}

func TestUUIDsHaveOneKind(t *testing.T) {
	for _, id := range []string{"5c81539e-2e33-4e43-9993-1927938bc6ab", "5c81539e-aeae-4e43-9993-1927938bc6ab"} {
		require.Equal(t, "lib-N-N-N-N-N.so", Step{OpCreate, "lib-" + id + ".so"}.Kind().Path)
	}
}

func TestGlobsMatchRealNames(t *testing.T) {
	for glob, paths := range map[string]map[string]bool{
		"tmp*":           {"parts/tmpx_3f9k2a": true, "tmpXk3bQz": true, "tmp/base": false, "base": false},
		"topic-N/*.seg":  {"topic-3/m5x1k.seg": true, "topic-3/m5x1k.idx": false, "m5x1k.seg": false},
		"log-0[0-4]?":    {"log-037": true, "log-057": false},
		"new.N.*":        {"new.812.Xk3bQz": true, "new.old.Xk3bQz": false},
		"parts/?????*":   {"parts/01JH3ZK": true, "parts/base": false},
		"shard[N]/state": {"shard[3]/state": true},
		"a[":             {"a[": true},
	} {
		kind, err := ParseStep("write=" + glob)
		require.NoError(t, err)
		require.Equal(t, glob, kind.Path)
		for path, want := range paths {
			require.Equal(t, want, kind.Includes(Step{OpWrite, path}), "%s and %s", glob, path)
		}
	}
	_, err := ParseStep("write=tmp*[")
	require.ErrorContains(t, err, "not a valid glob")
}
