package bench

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/broker/node"
)

// Setting is the configuration with which a replication mode is benchmarked.
type Setting struct {
	Options map[string]string // the mode's broker options
	Copies  int               // replicas that store a message before it is acknowledged, while all three are up
}

// modeSettings holds the options of each replication mode for each flush policy (see Flushes).
var modeSettings = map[string]struct {
	requiredAcks  int
	commonOptions map[string]string // used with every flush policy
	flushOptions  map[string]map[string]string
}{
	node.ModeMasterSlave: {2, map[string]string{"replication": "sync", "copies": "2"}, map[string]map[string]string{
		"sync": {"flush": "sync"}, "async": {"flush": "async"}, "leader": {"flush": "leader"},
	}},
	node.ModeDLedger: {2, nil, map[string]map[string]string{"sync": {"flush": "sync"}, "async": {"flush": "async"}}},
	node.ModeISR: {3, map[string]string{"min.insync.replicas": "2"}, map[string]map[string]string{
		"sync": {"flush.messages": "1"}, "async": {"preset": "vendor"},
	}},
}

// Modes returns the modes that can be measured.
func Modes() []string { return slices.Sorted(maps.Keys(modeSettings)) }

// Flushes returns the flush policies. A policy determines which replicas sync a message to disk
// before it is acknowledged: all required replicas ("sync"), none ("async"), or only the leader
// ("leader").
func Flushes() []string { return []string{"sync", "async", "leader"} }

// SettingOf returns the benchmark configuration for a replication mode and a flush policy. It
// returns an error if either is unknown, or if the mode does not support the policy.
func SettingOf(mode, flush string) (Setting, error) {
	s, ok := modeSettings[mode]
	if !ok {
		return Setting{}, fmt.Errorf("unknown mode %q (want %s)", mode, strings.Join(Modes(), " or "))
	}
	flushOptions, ok := s.flushOptions[flush]
	if !ok && slices.Contains(Flushes(), flush) {
		return Setting{}, fmt.Errorf("mode %s has no flush=%s (want %s)",
			mode, flush, strings.Join(slices.Sorted(maps.Keys(s.flushOptions)), " or "))
	}
	if !ok {
		return Setting{}, fmt.Errorf("unknown flush %q (want %s)", flush, strings.Join(Flushes(), " or "))
	}
	options := make(map[string]string)
	maps.Copy(options, flushOptions)
	maps.Copy(options, s.commonOptions)
	return Setting{Options: options, Copies: s.requiredAcks}, nil
}
