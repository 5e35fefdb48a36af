package matrix

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/harness"
)

func TestCasesOverrideRowSettings(t *testing.T) {
	rows, err := Read([]byte(`
rows:
- id: A-1
  what: something holds
  mode: isr
  set: {acks: all, partitions: "1"}
  nemesis: kill
  must-not: [lost-write]
  cases:
  - {case: first}
  - {case: second, set: {acks: "1"}, nemesis: pause, time: 5s, in: {docker: {time: 7s}}}
  in: {docker: {nodes: 5}}
- {id: A-2, what: nothing can run this, todo: there is no clock}
`), "docker")
	require.NoError(t, err)
	require.Len(t, rows, 2)
	first, second := rows[0].Cases[0], rows[0].Cases[1]
	require.Equal(t, map[string]string{"acks": "all", "partitions": "1"}, first.Set)
	require.Equal(t, map[string]string{"acks": "1", "partitions": "1"}, second.Set)
	require.Equal(t, []any{"isr", "kill", 5}, []any{first.Mode, first.Nemesis, first.Nodes})
	require.Equal(t, []any{"isr", "pause", 5, 7 * time.Second}, []any{second.Mode, second.Nemesis, second.Nodes, second.Time})
	require.Equal(t, "first: no lost-write | second: no lost-write", rows[0].Expected())
	require.Equal(t, "there is no clock", rows[1].Todo)
}

func TestReadRejectsInvalidRows(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{``, "empty"},
		{`rows: []`, "no rows"},
		{`rows: [{id: A, what: x, nemesiss: kill}]`, "nemesiss"},
		{`rows: [{id: A, what: x, must-not: [lost-write], in: {docker: {tim: 3s}}}]`, "tim"},
		{`rows: [{id: A, what: x}]`, "expects nothing"},
		{`rows: [{id: A, must: [duplicate]}]`, "id and what are required"},
		{`rows: [{id: A, what: x, must: [lost]}]`, `unknown class "lost"`},
		{`rows: [{id: A, what: x, must: [duplicate], must-not: [duplicate]}]`, "is in must-not, and also in must or may"},
		{`rows: [{id: A, what: x, must-not: [duplicate], mutant: MS-01}]`, "give must"},
		{`rows: [{id: A, what: x, must: [duplicate], plan: p, nemesis: kill}]`, "not both"},
		{`rows: [{id: A, what: x, availability: [longest gap]}]`, "want a metric"},
		{`rows: [{id: A, what: x, availability: [longest gap < soon]}]`, "neither a number nor a duration"},
		{`rows: [{id: A, what: x, availability: [longest gap < 1s during kill]}]`, "only sends are counted"},
		{`rows: [{id: A, what: x, availability: [longest gap by affected nodes < 1s during kill]}]`, "only sends are counted"},
		{`rows: [{id: A, what: x, availability: [weak by affected nodes = 0]}]`, "names no fault"},
		{`rows: [{id: A, what: x, must: [duplicate]}, {id: A, what: x, must: [duplicate]}]`, "two rows with id A"},
	} {
		_, err := Read([]byte(c.text), "sim")
		require.ErrorContains(t, err, c.want, c.text)
	}
}

// The embedded matrix must have every row, and refer only to existing
// configurations, faults and plans.
func TestEveryRowCanBeRun(t *testing.T) {
	catalog := experiment.Standard()
	for _, env := range []string{experiment.EnvSim, experiment.EnvDocker, experiment.EnvLinux} {
		rows, err := Rows(env)
		require.NoError(t, err)
		todo := 0
		for i := range rows {
			if rows[i].Todo != "" {
				todo++
			}
			for j := range rows[i].Cases {
				m := runner{catalog: catalog, Options: Options{Env: env, Seed: 1, Store: t.TempDir()}}
				spec, err := m.specFor(&rows[i].Cases[j], 1)
				require.NoError(t, err, rows[i].ID)
				if err := catalog.Validate(spec); !errors.Is(err, harness.ErrUnsupported) {
					require.NoError(t, err, rows[i].ID)
				}
			}
		}
		require.Equal(t, 79, len(rows)) //nolint:testifylint // Len prints them all
		require.LessOrEqual(t, todo, 10)
	}
}

func TestPick(t *testing.T) {
	rows := []Row{{ID: "VMS-01"}, {ID: "VMS-02"}, {ID: "VKF-01"}, {ID: "VMS-03"}}
	ids := func(rows []Row, err error) (all []string) {
		require.NoError(t, err)
		for _, r := range rows {
			all = append(all, r.ID)
		}
		return all
	}
	require.Equal(t, []string{"VMS-01", "VMS-02", "VMS-03"}, ids(Pick(rows, "VMS-*", series.Shard{Index: 1, Count: 1})))
	require.Equal(t, []string{"VMS-02", "VMS-03"}, ids(Pick(rows, "", series.Shard{Index: 2, Count: 2})))
	_, err := Pick(rows, "X*", series.Shard{Index: 1, Count: 1})
	require.ErrorContains(t, err, "no row")
	_, err = Pick(rows, "[", series.Shard{Index: 1, Count: 1})
	require.Error(t, err)
}
