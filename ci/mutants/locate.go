// The -locate flag measures how well assay locates data damage in a black-box system. A location
// names the affected nodes, and the interval from the last observation of intact data to the first
// evidence of damage. Each mutant's run is checked without the nodes' event logs, and the reported
// location is compared with the true time and node in those logs.

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/checker/replay/replaytest"
	"github.com/assay-project/assay/histories"
)

// damagesData reports whether an anomaly class is a form of data damage, whose time the event logs
// can show.
func damagesData(class string) bool {
	return slices.Contains([]checker.Class{
		checker.LostWrite, checker.RolledBackRead, checker.InconsistentOffsets, checker.ReplicaDivergence, checker.Duplicate,
	}, checker.Class(class))
}

// locationScore counts mutants by how accurately their failure was located.
type locationScore struct {
	measured, unmeasured int
	outsideInterval      int // the damage is outside the reported interval
	blamedLaterFault     int // a fault after the damage is blamed, or one after the interval is listed
	correctReplica       int
	noLaterFault         int     // every listed fault precedes the damage
	widthsMS             []int64 // interval widths; an interval that spans the run is trivially correct
}

func (t *tool) measureLocations(ctx context.Context, dir string, all []*mutant, w io.Writer) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	if entries, _ := os.ReadDir(dir); len(entries) == 0 {
		if err := t.recordDamage(ctx, dir, all); err != nil {
			return err
		}
	}
	var s locationScore
	for _, m := range all {
		runs, _ := filepath.Glob(filepath.Join(dir, m.ID, "runs", "*", histories.ManifestFile))
		if len(runs) == 0 {
			continue
		}
		runDir := filepath.Dir(runs[0])
		run, err := readRun(runDir)
		if err != nil {
			return fmt.Errorf("%s: %w", m.ID, err)
		}
		blackBox, err := checkWithoutEventLogs(ctx, replaytest.Outside(run), runDir, filepath.Join(dir, m.ID, "outside"))
		if err != nil {
			return fmt.Errorf("%s: %w", m.ID, err)
		}
		fmt.Fprintf(w, "%-36s %s\n", m.ID, s.add(run, blackBox))
	}
	fmt.Fprintf(w, "\n%d mutants measured, %d not. Interval excludes the damage: %d. Later fault blamed: %d. Right replica: %d. No fault listed after the damage: %d.\n",
		s.measured, s.unmeasured, s.outsideInterval, s.blamedLaterFault, s.correctReplica, s.noLaterFault)
	if n := len(s.widthsMS); n > 0 {
		slices.Sort(s.widthsMS)
		fmt.Fprintf(w, "Median interval: %d ms. Longest: %d ms.\n", s.widthsMS[n/2], s.widthsMS[n-1])
	}
	if s.measured == 0 || s.outsideInterval+s.blamedLaterFault > 0 {
		return errors.New("a location is wrong, or none was measured")
	}
	return nil
}

// recordDamage saves a run with damaged data for each mutant. It tries the first seed of the run
// written to expose that mutant, and then the seed that last caught it under random faults.
func (t *tool) recordDamage(ctx context.Context, dir string, all []*mutant) error {
	shared, err := buildShared(ctx, t.root, dir, t.allMutants)
	if err != nil {
		return err
	}
	for _, m := range all {
		if !shared.includes[m.ID] || !slices.ContainsFunc(m.Class, damagesData) {
			continue
		}
		b, standard := shared.getOrBuild(ctx, t.root, dir, m), t.standardSet.withModeAndWorkload(m.modeAndWorkload())
		targeted, err := m.targetedSeedSet(1)
		if err != nil {
			return err
		}
		standard.seeds = nil
		if m.Seed != 0 {
			standard.seeds = []uint64{m.Seed}
		}
		for _, set := range []seedSet{targeted, standard} {
			if len(set.seeds) > 0 && len(set.flags) > 0 && caughtWithDamage(b.runSeed(ctx, set.flags, set.seeds[0])) {
				break
			}
			if err := os.RemoveAll(b.dir); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

func caughtWithDamage(o outcome) bool {
	return o.Exit == judge.ExitInvalid && slices.ContainsFunc(slices.Concat(o.Classes, o.Permitted), damagesData)
}

// add scores the first cause whose damage the event logs show, and returns a line about it.
func (s *locationScore) add(run *recorded.Run, blackBox *judge.Summary) string {
	trace := replay.TraceOf(run)
	var classes []checker.Class
	for i := range blackBox.Causes {
		c := &blackBox.Causes[i]
		if d := findDamage(run, trace, c); d != nil {
			return s.compare(c, d, blackBox.Faults)
		}
		classes = append(classes, c.Class)
	}
	s.unmeasured++
	return fmt.Sprint("not measured: the event logs do not date ", classes)
}

func (s *locationScore) compare(c *judge.Cause, d *damage, faults []judge.FaultRecord) string {
	s.measured++
	l, damageMS := c.Location, d.time/1e6
	if l == nil {
		s.outsideInterval++
		return "NO LOCATION"
	}
	s.widthsMS = append(s.widthsMS, l.Damaged.AtMS-l.Intact.AtMS)
	anyAfter := func(indexes []int, ms int64) bool {
		return slices.ContainsFunc(indexes, func(i int) bool { return faults[i].AtMS > ms })
	}
	line := fmt.Sprintf("%s, %s: reported %v from %d to %d ms; %s %s at %d ms",
		c.Class, c.Name, l.Nodes, l.Intact.AtMS, l.Damaged.AtMS, d.node, d.description, damageMS)
	if damageMS < l.Intact.AtMS || damageMS > l.Damaged.AtMS {
		s.outsideInterval++
		line += "; EXCLUDED"
	}
	if anyAfter(c.Faults, damageMS) || anyAfter(l.Faults, l.Damaged.AtMS) {
		s.blamedLaterFault++
		line += "; LATER FAULT BLAMED"
	}
	if slices.Equal(l.Nodes, []string{d.node}) {
		s.correctReplica++
	} else {
		line += "; other replica"
	}
	if anyAfter(l.Faults, damageMS) {
		return line + "; lists a fault between damage and evidence"
	}
	s.noLaterFault++
	return line
}
