package nemesis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// spread is how long a healthy cluster may take until every node knows a changed setting.
const spread = 3 * time.Second

// configure gives a topic a setting of its own, and the heal removes it. It checks that the nodes
// have each change that was acknowledged: the first one before the heal, and the removal after it.
// A lost change is noted as a contradiction, which makes the run invalid. More partitions stay.
type configure struct {
	Victims
}

var (
	_ harness.Fault = (*configure)(nil)
	_ finisher      = (*configure)(nil)
)

func newConfigure(s Spec, n *Nodes) harness.Fault { return &configure{Victims{s, n}} }

// settings returns the changes that have the fault's shape.
func (f *configure) settings(c harness.Cluster) []harness.Setting {
	can, ok := harness.Can[harness.Configurer](c)
	if !ok {
		return nil
	}
	return slices.DeleteFunc(can.Settings(), func(s harness.Setting) bool {
		storage := !s.Quorum && !s.Election && !s.Grows
		return !map[string]bool{shapeStorage: storage, shapeQuorum: s.Quorum, shapeFlush: s.Flush, shapeElection: s.Election, shapeGrow: s.Grows}[f.Spec.Shape]
	})
}

// Supports implements harness.Fault.
func (f *configure) Supports(c harness.Cluster) error {
	if len(f.settings(c)) == 0 {
		return Unsupported(f.Spec, "change a topic's "+f.Spec.Shape+" settings")
	}
	return nil
}

// Draw implements harness.Fault. A larger quorum strikes every node, because each may refuse writes
// then. Other settings have no victims.
func (f *configure) Draw(_ context.Context, c harness.Cluster, _ harness.Strike) ([]harness.NodeID, error) {
	switch {
	case slices.ContainsFunc(f.Nodes.active(), (*Kind).configures):
		return nil, fmt.Errorf("%w: another configuration change is in progress", harness.ErrNotNow)
	case f.Spec.Shape == shapeQuorum:
		return struck(c), nil
	}
	return nil, nil
}

// Inject implements harness.Fault. The effect counts the nodes that showed the new value.
func (f *configure) Inject(ctx context.Context, s harness.Stage, at harness.Strike, _ []harness.NodeID) (harness.Undo, error) {
	all := f.settings(s.Cluster)
	set := f.change(ctx, s.Cluster, all[Random(at, streamVictims).IntN(len(all))], at.For)
	var noted error
	if set.err == nil && !f.Nodes.doubted(set.Name, "") { // an earlier removal may still arrive
		noted = noteSetting(s, set.Name, set.Value)
	}
	injected := ctx
	return func(ctx context.Context) (harness.Effect, error) {
		shown, lost := f.verify(injected, s.Cluster, set)
		noted = errors.Join(noted, noteSetting(s, set.Name, ""))
		effect := harness.Effect{Count: int64(shown), Text: fmt.Sprintf("%d nodes applied %s=%s", shown, set.Name, set.Value)}
		if set.err != nil {
			effect.Text = fmt.Sprintf("%s=%s was not acknowledged: %v", set.Name, set.Value, set.err)
		}
		if !set.Grows {
			removed := f.change(ctx, s.Cluster, harness.Setting{Name: set.Name}, admitTime)
			if removed.err != nil {
				effect.Text = and(effect.Text, "the setting could not be reverted: "+removed.err.Error())
			}
			_, kept := f.verify(injected, s.Cluster, removed)
			lost = errors.Join(lost, kept)
		}
		if lost == nil {
			return effect, noted
		}
		note := histories.NewNote(histories.NoteContradiction)
		note.Err = strings.ReplaceAll(lost.Error(), "\n", "; ")
		_, err := s.Record(note)
		return effect, errors.Join(noted, err)
	}, nil
}

// noteSetting tells the judge from when a setting binds the system. An empty value ends that.
func noteSetting(s harness.Stage, name, value string) error {
	note := histories.NewNote(histories.NoteSetting)
	note.Event = &histories.Event{Setting: name + "=" + value}
	_, err := s.Record(note)
	return err
}

// finish implements finisher. Only a larger quorum must not stay.
func (f *configure) finish(ctx context.Context, s harness.Stage) (err error) {
	for _, set := range f.settings(s.Cluster) {
		if set.Quorum {
			err = errors.Join(err, f.change(ctx, s.Cluster, harness.Setting{Name: set.Name}, admitTime).err)
		}
	}
	return err
}

// changed is a change of a setting, and what came of it.
type changed struct {
	harness.Setting
	err   error // nil: it was acknowledged
	harms int   // Nodes.harmed, before it was asked for
}

// change asks for a change until it is acknowledged, or the time is over.
func (f *configure) change(ctx context.Context, c harness.Cluster, s harness.Setting, within time.Duration) changed {
	can, _ := harness.Can[harness.Configurer](c) // Supports has checked it
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	done := changed{Setting: s, harms: f.Nodes.harmed()}
	done.err = retry(ctx, func() error {
		err := can.Configure(ctx, s)
		if err != nil && !errors.Is(err, harness.ErrNotApplied) {
			f.Nodes.doubt(s.Name, s.Value)
		}
		return err
	})
	return done
}

// verify returns how many nodes show an acknowledged change. A node that lacks it may only be
// behind. So the change counts as lost only if the node lacks it for some time in which no other
// fault is on and every group is well, and if no fault since the change could destroy anything.
func (f *configure) verify(ctx context.Context, c harness.Cluster, set changed) (shown int, lost error) {
	if set.err != nil {
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for since := time.Now(); ; {
		shown, lost = f.look(ctx, c, set.Setting)
		if lost == nil || f.Nodes.harmed() != set.harms {
			return shown, nil
		}
		if len(f.Nodes.active()) > 1 || !well(ctx, c) {
			since = time.Now()
		}
		if time.Since(since) >= spread {
			return shown, lost
		}
		if !harness.Sleep(ctx, drawRetry) {
			return shown, nil
		}
	}
}

// look asks the nodes for a setting. It returns how many have the value, and an error that names
// those with a value that no request explains. Nodes that do not answer count for neither.
func (f *configure) look(ctx context.Context, c harness.Cluster, want harness.Setting) (shown int, lost error) {
	can, _ := harness.Can[harness.Configurer](c)
	effect, lost := Each(struck(c), func(n harness.NodeID) (harness.Effect, error) {
		if f.Nodes.silent(n, false) {
			return harness.Effect{}, nil
		}
		switch value, err := can.Configured(ctx, n, want.Name); {
		case err == nil && value == want.Value:
			return harness.Effect{Count: 1}, nil
		case err == nil && !f.Nodes.doubted(want.Name, value):
			return harness.Effect{}, fmt.Errorf("the topic has %s=%q, but the change to %q was acknowledged", want.Name, value, want.Value)
		}
		return harness.Effect{}, nil
	})
	return int(effect.Count), lost
}

// well reports whether every member of every group serves, or has caught up.
func well(ctx context.Context, c harness.Cluster) bool {
	g, ok := harness.Can[harness.Groups](c)
	if !ok {
		return true
	}
	for number, members := range g.Groups() {
		states, err := harness.States(ctx, g, number, members)
		if err != nil || slices.ContainsFunc(states, func(s harness.NodeState) bool { return !s.Serving && !s.CaughtUp }) {
			return false
		}
	}
	return true
}
