package experiment

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target"
)

// fakePublisher is a server that only lists versions.
type fakePublisher struct{ target.Server }

func (fakePublisher) Versions(context.Context) ([]string, error) {
	return []string{"v2.10.0", "v2.9.10", "v2.9.9", "v2.10.0-RC.1", "v2.10.1", "v2.9.1", "v3.0.0"}, nil
}

func TestVersions(t *testing.T) {
	c := Catalog{Targets: []*target.Target{{Name: "a", Server: fakePublisher{}}, {Name: "b", Server: struct{ target.Server }{}}, {Name: "c"}}}
	for input, want := range map[string]string{
		"b v2.10.9..v2.10.11": "2.10.9 2.10.10 2.10.11",
		"a 2.9.7..2.10.3":     "2.9.7 2.9.8 2.9.9 2.9.10 2.10.0 2.10.1 2.10.2 2.10.3",
		"b 2.1,v3.0.0-rc1":    "2.1 3.0.0-rc1",
		"b 2.1\r\n2.2\n":      "2.1 2.2",
	} {
		got, err := c.Versions(t.Context(), input[:1], input[2:])
		require.NoError(t, err, input)
		require.Equal(t, want, strings.Join(got, " "))
	}
	for input, want := range map[string]string{
		"b 2.9.2..2.10.1":   "pass a comma-separated list",
		"c 1.0.0..1.0.1":    "has no versions",
		"d 1.0.0..1.0.1":    "unknown target",
		"a 1.0..1.1":        "MAJOR.MINOR.PATCH",
		"a 1.0.2..1.0.1":    "older version first",
		"a 1.0.0..1.0.5000": "more than 1000",
		"a 1.0.2,1.0.1":     "older version first",
		"a 1.0.0":           "is one version",
		"a 1.0.0,v1.0.0":    "twice",
		"a 1.0.0,--help":    "invalid version",
	} {
		_, err := c.Versions(t.Context(), input[:1], input[2:])
		require.ErrorContains(t, err, want, input)
	}
}
