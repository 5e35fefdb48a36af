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

// propagationTimeout is how long a healthy cluster may take to propagate a setting to every node.
const propagationTimeout = 3 * time.Second

// configureFault overrides a topic setting, and its heal removes the override. It verifies that the
// nodes apply each acknowledged change: the override before the heal, and the removal after it. A
// lost change is recorded as a contradiction, which makes the run invalid. Added partitions are not
// removed.
type configureFault struct {
	Victims
}

var (
	_ harness.Fault = (*configureFault)(nil)
	_ finalHealer   = (*configureFault)(nil)
)

func newConfigure(s Spec, n *Nodes) harness.Fault { return &configureFault{Victims{s, n}} }

// settings returns the setting changes that belong to the fault's variant.
func (f *configureFault) settings(c harness.Cluster) []harness.Setting {
	configurer, ok := harness.Can[harness.Configurer](c)
	if !ok {
		return nil
	}
	return slices.DeleteFunc(configurer.Settings(), func(s harness.Setting) bool {
		storage := !s.Quorum && !s.Election && !s.Grows
		return !map[string]bool{
			variantStorage:  storage,
			variantQuorum:   s.Quorum,
			variantFlush:    s.Flush,
			variantElection: s.Election,
			variantGrow:     s.Grows,
		}[f.Spec.Shape]
	})
}

// Supports implements harness.Fault.
func (f *configureFault) Supports(c harness.Cluster) error {
	if len(f.settings(c)) == 0 {
		return Unsupported(f.Spec, "change a topic's "+f.Spec.Shape+" settings")
	}
	return nil
}

// Draw implements harness.Fault by selecting the affected nodes. A larger write quorum affects
// every node, because any of them may then reject writes. Other settings affect no node.
func (f *configureFault) Draw(_ context.Context, c harness.Cluster, _ harness.Strike) ([]harness.NodeID, error) {
	switch {
	case slices.ContainsFunc(f.Nodes.activeFaults(), (*Kind).changesConfig):
		return nil, fmt.Errorf("%w: another configuration change is in progress", harness.ErrNotNow)
	case f.Spec.Shape == variantQuorum:
		return dataNodes(c), nil
	}
	return nil, nil
}

// Inject implements harness.Fault. The effect counts the nodes that reported the new value.
func (f *configureFault) Inject(ctx context.Context, s harness.Stage, planned harness.Strike, _ []harness.NodeID) (harness.Undo, error) {
	all := f.settings(s.Cluster)
	setting := f.applySetting(ctx, s.Cluster, all[Random(planned, streamNodes).IntN(len(all))], planned.For)
	var recordErr error
	if setting.err == nil && !f.Nodes.isSettingIndeterminate(setting.Name, "") { // an earlier removal may still arrive
		recordErr = recordSetting(s, setting.Name, setting.Value)
	}
	injectCtx := ctx
	return func(ctx context.Context) (harness.Effect, error) {
		applied, lostErr := f.verify(injectCtx, s.Cluster, setting)
		recordErr = errors.Join(recordErr, recordSetting(s, setting.Name, ""))
		effect := harness.Effect{
			Count: int64(applied),
			Text:  fmt.Sprintf("%d nodes applied %s=%s", applied, setting.Name, setting.Value),
		}
		if setting.err != nil {
			effect.Text = fmt.Sprintf("%s=%s was not acknowledged: %v", setting.Name, setting.Value, setting.err)
		}
		if !setting.Grows {
			removed := f.applySetting(ctx, s.Cluster, harness.Setting{Name: setting.Name}, adminRetryTimeout)
			if removed.err != nil {
				effect.Text = joinText(effect.Text, "the setting could not be reverted: "+removed.err.Error())
			}
			_, removalErr := f.verify(injectCtx, s.Cluster, removed)
			lostErr = errors.Join(lostErr, removalErr)
		}
		if lostErr == nil {
			return effect, recordErr
		}
		note := histories.NewNote(histories.NoteContradiction)
		note.Err = strings.ReplaceAll(lostErr.Error(), "\n", "; ")
		_, err := s.Record(note)
		return effect, errors.Join(recordErr, err)
	}, nil
}

// recordSetting records that a setting is now in force, so that checkers can rely on it. An empty
// value records that it no longer is.
func recordSetting(s harness.Stage, name, value string) error {
	note := histories.NewNote(histories.NoteSetting)
	note.Event = &histories.Event{Setting: name + "=" + value}
	_, err := s.Record(note)
	return err
}

// finalHeal implements finalHealer. Only a larger write quorum has to be reverted.
func (f *configureFault) finalHeal(ctx context.Context, s harness.Stage) (err error) {
	for _, setting := range f.settings(s.Cluster) {
		if setting.Quorum {
			err = errors.Join(err, f.applySetting(ctx, s.Cluster, harness.Setting{Name: setting.Name}, adminRetryTimeout).err)
		}
	}
	return err
}

// changeResult is a requested setting change and its outcome.
type changeResult struct {
	harness.Setting
	err       error // nil if the change was acknowledged
	impactSeq int   // detects whether a fault that may lose data has started or ended since the request
}

// applySetting retries a setting change until it is acknowledged or the timeout expires.
func (f *configureFault) applySetting(ctx context.Context, c harness.Cluster, s harness.Setting, timeout time.Duration) changeResult {
	configurer, _ := harness.Can[harness.Configurer](c) // Supports has checked it
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	result := changeResult{Setting: s, impactSeq: f.Nodes.currentImpactSeq()}
	result.err = harness.Retry(ctx, pollInterval, func() error {
		err := configurer.Configure(ctx, s)
		if err != nil && !errors.Is(err, harness.ErrNotApplied) {
			f.Nodes.markSettingIndeterminate(s.Name, s.Value)
			if s.Quorum {
				f.Nodes.mayUndoHeal.Store(true)
			}
		}
		return err
	})
	return result
}

// verify returns how many nodes have applied an acknowledged change. A node without it may merely
// be lagging. The change therefore counts as lost only if it stays missing for propagationTimeout
// while the cluster is healthy and no other fault is active, and if no fault since the change could
// have destroyed data.
func (f *configureFault) verify(ctx context.Context, c harness.Cluster, setting changeResult) (applied int, lostErr error) {
	if setting.err != nil {
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, preconditionTimeout)
	defer cancel()
	for since := time.Now(); ; {
		applied, lostErr = f.querySetting(ctx, c, setting.Setting)
		if lostErr == nil || f.Nodes.currentImpactSeq() != setting.impactSeq {
			return applied, nil
		}
		if len(f.Nodes.activeFaults()) > 1 || !isClusterHealthy(ctx, c) {
			since = time.Now()
		}
		if time.Since(since) >= propagationTimeout {
			return applied, lostErr
		}
		if !harness.Sleep(ctx, pollInterval) {
			return applied, nil
		}
	}
}

// querySetting reads a setting from the nodes. It returns how many have the wanted value, and an
// error that names the nodes whose value no request explains. Unresponsive nodes are ignored.
func (f *configureFault) querySetting(ctx context.Context, c harness.Cluster, want harness.Setting) (applied int, lostErr error) {
	configurer, _ := harness.Can[harness.Configurer](c)
	effect, lostErr := Each(dataNodes(c), func(n harness.NodeID) (harness.Effect, error) {
		if f.Nodes.isUnresponsive(n, false) {
			return harness.Effect{}, nil
		}
		switch value, err := configurer.Configured(ctx, n, want.Name); {
		case err == nil && value == want.Value:
			return harness.Effect{Count: 1}, nil
		case err == nil && !f.Nodes.isSettingIndeterminate(want.Name, value):
			return harness.Effect{}, fmt.Errorf("the topic has %s=%q, but the change to %q was acknowledged",
				want.Name, value, want.Value)
		}
		return harness.Effect{}, nil
	})
	return int(effect.Count), lostErr
}

// isClusterHealthy reports whether every member of every replication group is serving or caught up.
func isClusterHealthy(ctx context.Context, c harness.Cluster) bool {
	g, ok := harness.Can[harness.Groups](c)
	if !ok {
		return true
	}
	for groupID, members := range g.Groups() {
		states, err := harness.States(ctx, g, groupID, members)
		if err != nil || slices.ContainsFunc(states, func(s harness.NodeState) bool { return !s.Serving && !s.CaughtUp }) {
			return false
		}
	}
	return true
}
