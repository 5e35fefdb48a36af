package external

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
)

// NoteRemoval is a note in the history. Its Err says why a log start offset may have advanced further
// than the recorded retention settings allow.
const NoteRemoval = "removal"

// settingsTime bounds one request for the topic's settings.
const settingsTime = 5 * time.Second

// observer collects evidence about the run's topic.
type observer struct {
	watch *watch

	// start sets these fields.
	attached *target.Attached
	bases    bases
	settings map[string]histories.EffectiveSetting

	mu      sync.Mutex      // guards the rest
	starts  map[int32]int64 // the highest log start offset of each partition
	doubted bool            // a NoteRemoval was recorded
}

var (
	_ harness.PartitionObserver = (*observer)(nil)
	_ harness.SettingsObserver  = (*observer)(nil)
)

// start determines the effective settings. The topic must exist.
func (o *observer) start(ctx context.Context, a *target.Attached, found *target.Found) {
	o.attached, o.bases, o.starts = a, found.Ends, make(map[int32]int64)
	o.settings = make(map[string]histories.EffectiveSetting)
	for name, source := range found.Sources {
		o.settings[name] = histories.EffectiveSetting{Name: name, Value: found.Options[name], Source: source}
	}
	read, _ := o.readSettings(ctx) // on failure, the settings keep their earlier sources
	for name, value := range read {
		o.settings[name] = histories.EffectiveSetting{Name: name, Value: value, Source: histories.SourceRead}
	}
}

func (o *observer) readSettings(ctx context.Context) (values map[string]string, err error) {
	if o.attached.Settings != nil {
		ctx, cancel := context.WithTimeout(ctx, settingsTime)
		defer cancel()
		values, err = o.attached.Settings(ctx)
	}
	return values, err
}

// ObserveSettings implements harness.SettingsObserver.
func (o *observer) ObserveSettings(context.Context) (all []histories.EffectiveSetting) {
	for _, name := range slices.Sorted(maps.Keys(o.settings)) {
		all = append(all, o.settings[name])
	}
	return all
}

// ObservePartitions implements harness.PartitionObserver. It converts the topic's offsets to the
// run's. Positions before the run's first offset become 0.
func (o *observer) ObservePartitions(ctx context.Context) []histories.Observation {
	if o.attached == nil || o.attached.Observe == nil {
		return nil
	}
	all := o.attached.Observe(ctx)
	for i := range all {
		sample := &all[i]
		shift := func(offset int64) int64 { return max(0, offset-o.bases.of(sample.Part)) }
		sample.Terms, sample.Logs = slices.Clone(sample.Terms), slices.Clone(sample.Logs) // the target may cache them
		for k := range sample.Terms {
			sample.Terms[k].Start = shift(sample.Terms[k].Start)
		}
		for k := range sample.Logs {
			log := &sample.Logs[k]
			log.End = shift(log.End)
			if log.Start != nil {
				log.Start = new(shift(*log.Start))
			}
			if log.Flushed != nil {
				log.Flushed = new(shift(*log.Flushed))
			}
		}
	}
	return all
}

// sawStart takes a log start offset from a read. If it has advanced, and something other than the
// recorded retention settings may be the reason, sawStart records that.
func (o *observer) sawStart(ctx context.Context, part int32, start int64) {
	if start <= o.bases.of(part) {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.doubted || start <= o.starts[part] {
		return
	}
	o.starts[part] = start
	note := histories.NewNote(NoteRemoval)
	if note.Err = o.removalDoubt(context.WithoutCancel(ctx)); note.Err != "" {
		o.doubted = true
		o.watch.write(note)
	}
}

// removalDoubt returns the text of a NoteRemoval, or "" if none is needed.
func (o *observer) removalDoubt(ctx context.Context) string {
	if o.bases != nil {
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
