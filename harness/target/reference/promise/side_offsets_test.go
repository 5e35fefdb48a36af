package promise_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target/reference/promise"
	"github.com/assay-project/assay/histories"
)

// parseFaults returns the facts for a list of faults such as "kill:n2", in a group that n1 leads.
// The faults are active from 10 s to 12 s.
func parseFaults(faults string) contract.Facts {
	e := &histories.Events{Notes: []histories.Noted{{Note: histories.NoteGroup, Nodes: []string{"n1", "n2", "n3"}}}}
	for _, fault := range strings.Fields(faults) {
		name, nodes, _ := strings.Cut(fault, ":")
		e.Strikes = append(e.Strikes, histories.Strike{
			Name: name, Nodes: strings.Split(nodes, ","), Harm: histories.HarmNone, Traits: injection(name).Traits,
			Instant: name == "kill" || name == "restart", Inject: 1, Heal: 2, From: 10 * sec, To: 12 * sec,
		})
	}
	return contract.FactsOf(e)
}

func TestFaultsThatAllowSideOffsetRollback(t *testing.T) {
	const (
		plain          = "master-slave offsets=side"
		actingFollower = plain + " follower-read=true"
		reverseSync    = actingFollower + " reverse-sync=true"
	)
	for config, faults := range map[string]map[string]bool{
		"master-slave":         {"kill:n1": false},
		"dledger":              {"kill:n1": false},
		"dledger offsets=side": {"": false, "kill:n2": true, "pause:n1": true},
		plain:                  {"kill:n1": true, "kill:n2": false, "partition:n1": false, "restart:n1": false, "restart:n1 slowdisk:n1": true},
		actingFollower:         {"": false, "kill:n2": false, "partition:n2": true, "restart:n1": true},
		reverseSync:            {"kill:n1": true, "pause:n1": true, "restart:n1": false, "restart:n1,n2": true, "restart:n1 kill:n2": true},
	} {
		fields, options := strings.Fields(config), make(map[string]string)
		for _, field := range fields[1:] {
			name, value, _ := strings.Cut(field, "=")
			options[name] = value
		}
		c, err := promise.Parse(fields[0], 3, options)
		require.NoError(t, err)
		offsets := c.Promise().Offsets
		require.Equal(t, len(options) == 0, offsets.InLog, config)
		require.Equal(t, !offsets.InLog, offsets.Beside, config)
		require.Equal(t, config == "dledger offsets=side", offsets.Moves, config)
		for fault, want := range faults {
			covers := func(committed, seen int64) bool {
				ok, _ := contractAfter(c, parseFaults(fault)).Covers(checker.OffsetRegress, contract.Case{Began: committed * sec, Seen: seen * sec})
				return ok
			}
			require.Equal(t, want, covers(9, 60), "%s: %s", config, fault)
			require.False(t, covers(5, 9) || covers(50, 60), "%s: before or after %s", config, fault)
		}
	}
}

// injection returns a built-in fault that destroys no data, with its traits.
func injection(fault string) *histories.Strike {
	return &histories.EventsOf(histories.History{histories.NewInject(fault, histories.Event{Harm: histories.HarmNone})}).Strikes[0]
}
