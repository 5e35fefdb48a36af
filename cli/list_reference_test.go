package cli

import (
	"maps"
	"slices"
	"testing"
	"unicode"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/systems"
)

// The manual leaves these names to `assay list`, so list.yaml must describe each of them, and no other.
func TestListDescribesEveryName(t *testing.T) {
	ref, err := readListReference()
	require.NoError(t, err)
	faults, err := systems.Catalog().FaultEntries()
	require.NoError(t, err)
	require.Len(t, ref.Faults, len(faults))
	var roles []string
	for _, f := range faults {
		assert.NotEmpty(t, ref.Faults[f.Name].Effect, f.Name)
		described := ref.Faults[f.Name].Variants
		if f.Name == "hold" || f.Name == "drop" {
			described = ref.Messages
		}
		isKafkaAPI := func(variant string) bool { return unicode.IsUpper(rune(variant[0])) }
		assert.ElementsMatch(t, slices.DeleteFunc(f.Shapes, isKafkaAPI), entryNames(described), f.Name)
		roles = append(roles, f.Roles...)
	}
	slices.Sort(roles)
	assert.ElementsMatch(t, slices.Compact(roles), entryNames(ref.Roles))
	assert.ElementsMatch(t, plainStrings(harness.PlanMoments()), entryNames(ref.Triggers))
	assert.ElementsMatch(t, plainStrings(harness.ObservedStates()), entryNames(ref.States))
	episodes := convertAll(nemesis.DecisiveEpisodes(), func(e *nemesis.DecisiveEpisode) string { return e.Name })
	assert.Subset(t, episodes, slices.Collect(maps.Keys(ref.Episodes)))
}

func TestListPrintsItsReferenceOnlyWithAll(t *testing.T) {
	for category, want := range map[string][]string{
		"faults": {"Impact: unsynced\n    Measured effect: lost bytes", "- /ring lets each node", "  out-of-isr  ", "  take-over  ", "  lags  "},
		"plans":  {"\ntorn-write\n    All nodes lose power", "\ncrash@lag@STEP\n", "  sole-isr  "},
	} {
		short, all := runCLI(t, "list", category).stdout, runCLI(t, "list", category, "--all").stdout
		for _, text := range want {
			assert.Contains(t, all, text)
			assert.NotContains(t, short, text)
		}
	}
}
