package external

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// NoteRemoval names a note (an informational history entry) about deleted records. Its Err says why
// a log start offset may have advanced further than the recorded retention settings allow.
const NoteRemoval = "removal"

// settingsTimeout bounds one request for the topic's settings.
const settingsTimeout = 5 * time.Second

// observer collects the settings, replica state and log start offsets of the run's topic for the
// checkers.
type observer struct {
	monitor    *monitor
	userStated map[string]string // user-supplied settings that cannot be read from the cluster

	// start sets these fields.
	attached    *target.Attached
	baseOffsets baseOffsets
	settings    map[string]histories.EffectiveSetting

	mu              sync.Mutex      // guards the fields below
	logStartOffsets map[int32]int64 // the highest log start offset of each partition
	removalNoted    bool            // a NoteRemoval was recorded
}

var (
	_ harness.PartitionObserver = (*observer)(nil)
	_ harness.SettingsObserver  = (*observer)(nil)
)

// start determines the effective settings. The topic must exist.
func (o *observer) start(ctx context.Context, a *target.Attached, found *target.Found) {
	o.attached, o.baseOffsets, o.logStartOffsets = a, found.Ends, make(map[int32]int64)
	o.settings = make(map[string]histories.EffectiveSetting)
	for name, source := range found.Sources {
		o.settings[name] = histories.EffectiveSetting{Name: name, Value: found.Options[name], Source: source}
	}
	for name, value := range o.userStated {
		o.settings[name] = histories.EffectiveSetting{Name: name, Value: value, Source: histories.SourceStated}
	}
	actual, _ := o.readSettings(ctx) // on failure, the settings keep their earlier sources
	for _, name := range slices.Sorted(maps.Keys(actual)) {
		value, requested := actual[name], o.settings[name]
		if requested.Source == histories.SourceStated && requested.Value != value && o.monitor.printLine != nil {
			o.monitor.printLine(fmt.Sprintf("note: the cluster did not apply --set %s=%s; the verdict uses %q",
				name, requested.Value, value))
		}
		o.settings[name] = histories.EffectiveSetting{Name: name, Value: value, Source: histories.SourceRead}
	}
}

func (o *observer) readSettings(ctx context.Context) (values map[string]string, err error) {
	if o.attached.Settings != nil {
		ctx, cancel := context.WithTimeout(ctx, settingsTimeout)
		defer cancel()
		values, err = o.attached.Settings(ctx)
	}
	return values, err
}

// ObserveSettings returns the topic's settings as of the start of the run, sorted by name. It
// implements harness.SettingsObserver.
func (o *observer) ObserveSettings(context.Context) (all []histories.EffectiveSetting) {
	for _, name := range slices.Sorted(maps.Keys(o.settings)) {
		all = append(all, o.settings[name])
	}
	return all
}

// describeSettings lists the settings that the cluster reported.
func (o *observer) describeSettings() string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(o.settings)) {
		if s := o.settings[name]; s.Source == histories.SourceRead {
			all = append(all, name+"="+strings.Trim(fmt.Sprintf("%q", s.Value), `"`)) // escapes control characters
		}
	}
	return strings.Join(all, ", ")
}

// ObservePartitions queries the current replica state of the topic's partitions. It returns nil if
// the target cannot report it. It implements harness.PartitionObserver.
func (o *observer) ObservePartitions(ctx context.Context) []histories.Observation {
	if o.attached == nil || o.attached.Observe == nil {
		return nil
	}
	return o.attached.Observe(ctx)
}

// observeLogStartOffset handles the log start offset that a read returned. If it has advanced, and
// the cause may be something other than the recorded retention settings, it records a NoteRemoval,
// at most once per run.
func (o *observer) observeLogStartOffset(ctx context.Context, part int32, start int64) {
	if start <= o.baseOffsets.forPartition(part) {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.removalNoted || start <= o.logStartOffsets[part] {
		return
	}
	o.logStartOffsets[part] = start
	note := histories.NewNote(NoteRemoval)
	if note.Err = o.alternativeRemovalCause(context.WithoutCancel(ctx)); note.Err != "" {
		o.removalNoted = true
		o.monitor.writeOp(note)
	}
}

// alternativeRemovalCause describes a possible cause of record deletion other than the recorded
// retention settings. It returns "" if there is none.
func (o *observer) alternativeRemovalCause(ctx context.Context) string {
	if o.baseOffsets != nil {
		return "other clients of this topic may have deleted records or triggered retention; run without --topic to rule that out"
	}
	current, err := o.readSettings(ctx)
	if err != nil {
		return "the topic's settings may have changed: " + err.Error()
	}
	for _, name := range slices.Sorted(maps.Keys(current)) {
		if before := o.settings[name].Value; current[name] != before {
			return fmt.Sprintf("%s changed from %s to %s during the run", name, before, current[name])
		}
	}
	return ""
}
