package service

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/cli/internal/service/view"
	"github.com/assay-project/assay/cluster/testcluster"
	"github.com/assay-project/assay/internal/output/text"
)

// This file records the anomalies of each round before the next one begins, so that no later fault
// is blamed for them or appears in their explanation.

// maxListedIDs limits the IDs of one anomaly in the result. The messages file has all.
const maxListedIDs = 100

// finding is an anomaly, with the cause of its example.
type finding struct {
	view.Anomaly
	cause    cause
	isLogged bool
}

// compareSeverity orders the classes from the most to the least severe.
func compareSeverity(a, b view.Class) int {
	order := []view.Class{
		view.Lost, view.AbortedProcessed, view.Stalled, view.Reordered, view.Duplicated,
	}
	return cmp.Compare(slices.Index(order, a), slices.Index(order, b))
}

// selectEvidence returns the evidence about the matching inputs. match sees only an input and its delivery.
func (d *driver) selectEvidence(match func(*evidence) bool) (all []evidence) {
	var ids []string
	isFinished := make(map[int32]bool) // the partition's last awaited input has an output
	for i, in := range d.inputs {
		e := evidence{input: in}
		if i < len(d.deliveries) {
			e.Delivery = d.deliveries[i]
		}
		if in.isAwaited() {
			isFinished[in.partition] = in.outputs > 0
		}
		if match(&e) {
			e.reached = d.outputs.reachedDestinations(i + 1)
			all, ids = append(all, e), append(ids, in.id)
		}
	}
	for i, history := range d.cluster.DeliveryHistories(d.In, ids) {
		all[i].history, all[i].isOvertaken = history, isFinished[all[i].partition]
	}
	return all
}

func (d *driver) collectEvidence() []evidence {
	return d.selectEvidence(func(*evidence) bool { return true })
}

// awaitedIn returns the awaited inputs that are in a state.
func (d *driver) awaitedIn(state testcluster.DeliveryState) []evidence {
	return d.selectEvidence(func(e *evidence) bool { return e.isAwaited() && e.State == state })
}

// activeRound returns the last round that sent input.
func (d *driver) activeRound() *view.Round {
	i := len(d.rounds) - 1
	for i > 0 && d.rounds[i].Inputs == 0 {
		i--
	}
	return &d.rounds[i]
}

func (d *driver) newExplainer() *explainer {
	first := d.procs.instances[0]
	return &explainer{
		started: d.cluster.Started(), events: d.eventsSoFar(), confirmedAt: d.confirmedAt, stallTimeout: d.stallTimeout(),
		roundStart: time.Duration(d.activeRound().StartMS) * time.Millisecond, exits: first.exits, lastExit: first.lastExit,
		dropCause: d.fault.dropCause, unhandled: d.tally().unhandled,
	}
}

// record adds inputs to the active round's anomaly of a class. Permitted duplicates form one anomaly
// for the whole run.
func (d *driver) record(class view.Class, inputs []evidence, explain func(*evidence) (cause, string)) {
	permitted := class == view.Duplicated && d.Guarantee == AtLeastOnce
	for i := range inputs {
		e, round := &inputs[i], d.activeRound()
		if e.aborted { // no round waits for its output
			round = &d.rounds[e.round]
		}
		e.classes = append(e.classes, class)
		f := d.findingFor(class, round, permitted)
		f.Count++
		if len(f.IDs) < maxListedIDs {
			f.IDs = append(f.IDs, e.id)
		}
		d.mu.Lock()
		c, story := explain(e)
		d.mu.Unlock()
		if f.Count == 1 || c < f.cause {
			f.cause, f.Cause, f.Remedy = c, advice[c].name, advice[c].remedy
			f.Example, f.Story, f.Round, f.RoundStartMS = e.id, story, round.Name, round.StartMS
		}
	}
	d.logNewFindings()
}

func (d *driver) findingFor(class view.Class, round *view.Round, permitted bool) *finding {
	for _, f := range d.findings {
		if f.Class == class && (permitted || f.RoundStartMS == round.StartMS) {
			return f
		}
	}
	f := &finding{Anomaly: view.Anomaly{Class: class, Permitted: permitted}}
	d.findings = append(d.findings, f)
	return f
}

func (d *driver) logNewFindings() {
	for i, f := range d.findings {
		if f.isLogged || f.Permitted {
			continue
		}
		f.isLogged = true
		line := fmt.Sprintf("%s: FOUND %s %s (%s)", f.Round, text.Thousands(f.Count), strings.ReplaceAll(string(f.Class), "-", " "), f.Cause)
		if !slices.ContainsFunc(d.findings[:i], func(earlier *finding) bool { return earlier.cause == f.cause }) {
			line += ". " + f.Story
		}
		d.Log(line)
	}
}

// recordLosses records the inputs that were committed without an output. No later round waits for them.
func (d *driver) recordLosses() {
	losses := d.awaitedIn(testcluster.Unhandled)
	d.record(view.Lost, losses, d.newExplainer().explainLoss)
	d.giveUp(losses)
}

func (d *driver) giveUp(inputs []evidence) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, e := range inputs {
		e.isGivenUp = true
	}
}

// recordWrongOutputs records the new anomalies that the output itself proves.
func (d *driver) recordWrongOutputs() {
	x, overtakers := d.newExplainer(), d.findReordered()
	recordNew := func(class view.Class, explain func(*evidence) (cause, string), match func(*evidence) bool) {
		d.record(class, d.selectEvidence(func(e *evidence) bool { return match(e) && !slices.Contains(e.classes, class) }), explain)
	}
	explainOrder := func(e *evidence) (cause, string) { return x.explainReordering(e, overtakers[e.input]) }
	recordNew(view.AbortedProcessed, x.explainAborted, func(e *evidence) bool { return e.State == testcluster.Aborted && e.Reports > 0 })
	recordNew(view.Reordered, explainOrder, func(e *evidence) bool { return overtakers[e.input] != nil })
	recordNew(view.Duplicated, x.explainDuplicate, func(e *evidence) bool { return e.State == testcluster.Handled && e.Reports > 1 })
}

// countViolations returns the number of forbidden anomalies of all inputs so far.
func (d *driver) countViolations() (n int) {
	for _, f := range d.findings {
		if !f.Permitted {
			n += f.Count
		}
	}
	return n
}

// anomalies returns the findings, the most severe class first, and otherwise in the order of the rounds.
func (d *driver) anomalies() (all []view.Anomaly) {
	for _, f := range d.findings {
		all = append(all, f.Anomaly)
	}
	slices.SortStableFunc(all, func(a, b view.Anomaly) int { return compareSeverity(a.Class, b.Class) })
	return all
}
