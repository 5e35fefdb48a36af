package service

import (
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/cli/internal/service/view"
	"github.com/assay-project/assay/internal/output/text"
)

// gaps lists what the test did not cover, apart from the faults that never fired.
func (d *driver) gaps() (all []view.Gap) {
	add := func(applies bool, what, flag string) {
		if applies {
			all = append(all, view.Gap{What: what, Flag: flag})
		}
	}
	hasFired := func(name string) bool {
		return slices.ContainsFunc(d.rounds, func(r view.Round) bool { return r.Name == name && r.Status == view.RoundFired })
	}
	omitted := slices.DeleteFunc(d.defaultRoundNames(), func(name string) bool {
		return slices.ContainsFunc(d.plan, func(r round) bool { return r.name == name })
	})
	add(len(omitted) > 0, text.Count(len(omitted), "round")+" that --rounds or --skip left out", "--rounds "+strings.Join(omitted, ","))
	add(d.Break == "", "a failing database or other dependency", "--break COMMAND --heal COMMAND")
	add(hasFired(outageRound) || hasFired(dependencyRound), fmt.Sprint("an outage of more than ", d.Outage), "--outage DURATION")
	add(d.backlog > 0, "a backlog of more than "+text.Count(d.backlog, "input"), "")
	add(d.Malformed == nil, "a malformed message among good ones", "--malformed TEXT")
	add(!d.Ordered, "the order of one key's outputs", "--ordered --key KEY")
	for _, dest := range d.outputs.ordered() {
		add(d.Ordered && dest.scatters(d.inputs),
			"the order across the partitions of "+dest.topic+", over which the service spreads one key", "--topic "+dest.topic+":1")
	}
	add(d.Guarantee != ExactlyOnce, "that no input has several outputs", "--guarantee "+ExactlyOnce)
	return all
}

// noteUnusualOutputs adds notes about outputs that the verdict does not reflect.
func (d *driver) noteUnusualOutputs() {
	late, diverted := 0, 0
	for i, in := range d.inputs {
		if in.outputs == 0 {
			continue
		}
		if slices.Contains(in.classes, view.Lost) {
			late++
		}
		if main := d.outputs.destinations[0]; d.rounds[in.round].Name == malformedRound && main.required && main.counts[i+1] == 0 {
			diverted++
		}
	}
	if late > 0 {
		d.addNote(text.Count(late, "lost input") + " got an output later, after assay had restarted the service.")
	}
	if diverted > 0 {
		d.addNote(text.Count(diverted, "good input") + " went to a dead-letter topic together with a malformed message.")
	}
}
