package experiment

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

func TestSeriesPrintsEachWarningOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCatalog()
		f.pair.Overrides = func(target.Config) []harness.Option {
			return []harness.Option{{Name: "log.flush", Default: "1", VendorDefault: "9"}}
		}
		const note = "assay overrides pair's defaults (in parentheses): log.flush=1 (9)\n"
		var out strings.Builder
		_, err := f.runSeeds(t.Context(), f.spec(t, "pair"), Seeds{N: 2}, Hooks{Stderr: &out})
		require.NoError(t, err)
		require.Equal(t, 1, strings.Count(out.String(), note), out.String())

		out.Reset()
		sides := []Configuration{{Options: map[string]string{"log.flush": "2"}}, {Options: map[string]string{"log.size": "2"}}}
		_, err = f.compare(t.Context(), f.spec(t, "pair"), sides, Seeds{N: 2}, Hooks{Stderr: &out})
		require.NoError(t, err)
		require.Equal(t, 1, strings.Count(out.String(), note), out.String())
		require.Contains(t, out.String(), "configuration 2: "+note)
	})
}
