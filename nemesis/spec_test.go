package nemesis_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/nemesis"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]nemesis.Spec{
		"kill":                                {Name: "kill", Role: "one"},
		"kill:leader":                         {Name: "kill", Role: "leader"},
		"wipe:majority":                       {Name: "wipe", Role: "majority"},
		"promote":                             {Name: "promote", Role: "greatest"},
		"promote:follower":                    {Name: "promote", Role: "follower"},
		"partition":                           {Name: "partition", Role: "one", Shape: "halves"},
		"partition/ring":                      {Name: "partition", Role: "one", Shape: "ring"},
		"partition:leader/alone":              {Name: "partition", Role: "leader", Shape: "alone"},
		"partition/with-clients":              {Name: "partition", Role: "one", Shape: "halves", WithClients: true},
		"partition:leader/alone/with-clients": {Name: "partition", Role: "leader", Shape: "alone", WithClients: true},
	} {
		got, err := builtinSet(t).Parse(text)
		require.NoError(t, err, text)
		want.Text = text
		require.Equal(t, want, got)
		require.Equal(t, text, got.String())
	}
}

// An invalid fault is rejected with a list of the valid choices.
func TestParseRejectsInvalidFaults(t *testing.T) {
	for text, wantErr := range map[string]string{
		"":                               "unknown fault \"\" (want add, clock, configure, corrupt, drop, elect, fsync, full, hold, ",
		"explode":                        `unknown fault "explode"`,
		"transfer:leader":                "unknown role",
		"Kill":                           "unknown fault",
		"kill:":                          `unknown role ""`,
		"kill:boss":                      "of kill (want one, leader, follower, minority, majority, all",
		"promote:one":                    "of promote (want leader or follower",
		"promote:greatest":               "unknown role",
		"kill/halves":                    "only clock, configure, corrupt, drop, fsync, hold, loss, partition, pause, reassign, slowdisk do",
		"partition/":                     "want halves, alone, oneway, ring",
		"partition/star":                 `unknown variant "star"`,
		"partition/alone/halves":         "only with-clients",
		"partition/with-clients/alone":   "only with-clients",
		"partition/alone/with-clients/x": "only with-clients",
		"partition:leader:x":             "unknown role",
		"pause@sync=log":                 "only kill and power",
		"kill@fsync=log":                 `unknown disk operation "fsync"`,
		"kill@rename":                    "want kill@rename=FILE",
		"kill@sync=":                     "names no file",
		"kill@sync=/data/log":            "relative to the data directory",
		"kill:leader@sync=log":           "the role can only be all or everything",
		"kill@tear=log":                  "want power@tear=log",
	} {
		_, err := builtinSet(t).Parse(text)
		require.ErrorContains(t, err, wantErr, "%q", text)
	}
}

// Every accepted spec can be built, and the fault's name equals the spec.
func FuzzParse(f *testing.F) {
	f.Add("slow:follower")
	f.Add("partition:leader/alone/with-clients")
	f.Fuzz(func(t *testing.T, spec string) {
		if _, err := builtinSet(t).Parse(spec); err != nil {
			return
		}
		faults, err := builtinSet(t).Faults(spec)
		require.NoError(t, err)
		require.Equal(t, spec, faults[0].Name())
	})
}

func TestEveryListedFaultParses(t *testing.T) {
	infos := builtinSet(t).Infos()
	require.Len(t, infos, len(nemesis.Builtin()))
	for _, info := range infos {
		_, err := builtinSet(t).Parse(info.Name)
		require.NoError(t, err)
		require.NotEmpty(t, info.Doc)
		for _, role := range info.Roles {
			if role != "greatest" {
				_, err := builtinSet(t).Parse(info.Name + ":" + role)
				require.NoError(t, err)
			}
		}
		for _, shape := range info.Shapes {
			_, err := builtinSet(t).Parse(info.Name + "/" + shape)
			require.NoError(t, err)
		}
	}
}

func TestShrunkPlanKeepsItsDiskStep(t *testing.T) {
	plan := harness.Plan{Strikes: []harness.Strike{
		{ID: 1, Episode: 1, Fault: "kill:follower", For: time.Second},
		{ID: 2, Episode: 1, Fault: "kill@rename=data/snap", At: time.Second, For: time.Second, NodesOf: 1},
	}}
	require.Equal(t, "kill@rename=data/snap", plan.Without(1).Strikes[0].Fault)
}
