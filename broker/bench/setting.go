package bench

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/broker/node"
)

// Setting says how a mode is measured.
type Setting struct {
	Options map[string]string // of the mode
	Copies  int               // replicas, of three, that have every acknowledged message while all run
}

// settings are the options of each mode for each value of Flushes.
var settings = map[string]struct {
	copies  int
	options map[string]string // for all values
	flushes map[string]map[string]string
}{
	node.ModeMasterSlave: {2, map[string]string{"replication": "sync", "copies": "2"}, map[string]map[string]string{
		"sync": {"flush": "sync"}, "async": {"flush": "async"}, "leader": {"flush": "leader"},
	}},
	node.ModeDLedger: {2, nil, map[string]map[string]string{"sync": {"flush": "sync"}, "async": {"flush": "async"}}},
	node.ModeISR:     {3, map[string]string{"min.insync.replicas": "2"}, map[string]map[string]string{"sync": {"flush.messages": "1"}, "async": nil}},
}

// Modes returns the modes that can be measured.
func Modes() []string { return slices.Sorted(maps.Keys(settings)) }

// Flushes returns the flush settings. They say which disks have an acknowledged message: those of
// all replicas that count, perhaps none, or the leader's.
func Flushes() []string { return []string{"sync", "async", "leader"} }

// SettingOf returns how to measure a mode with one of Flushes. The error says what is wrong with
// either.
func SettingOf(mode, flush string) (Setting, error) {
	s, ok := settings[mode]
	if !ok {
		return Setting{}, fmt.Errorf("unknown mode %q (want %s)", mode, strings.Join(Modes(), " or "))
	}
	own, ok := s.flushes[flush]
	if !ok && slices.Contains(Flushes(), flush) {
		return Setting{}, fmt.Errorf("mode %s has no flush=%s (want %s)", mode, flush, strings.Join(slices.Sorted(maps.Keys(s.flushes)), " or "))
	}
	if !ok {
		return Setting{}, fmt.Errorf("unknown flush %q (want %s)", flush, strings.Join(Flushes(), " or "))
	}
	options := make(map[string]string)
	maps.Copy(options, own)
	maps.Copy(options, s.options)
	return Setting{Options: options, Copies: s.copies}, nil
}
