package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// ending is how a command came to its end.
type ending struct {
	exit   int    // -1: it did not exit by itself
	how    string // "exit status 3", "signal: killed", "no end after 30m0s"
	stdout []byte // of the tool of the mutants: the file with the score
	stderr string
}

// decode reads the one object that the command printed.
func (e *ending) decode(v any) error {
	if len(bytes.TrimSpace(e.stdout)) == 0 {
		return fmt.Errorf("%s without a result", e.how)
	}
	if err := json.Unmarshal(e.stdout, v); err != nil {
		return fmt.Errorf("%s without a whole result: %w", e.how, err)
	}
	return nil
}

// outcomes says what came of an item.
//
// Only a command that says twice what it found, by its exit code and by a whole and consistent
// object, is believed. Everything else is a failure of the harness: it is neither a broken contract
// nor clean, whatever one half of it says.
func (it *item) outcomes(e *ending) []outcome {
	var all []outcome
	err := errors.New(e.how)
	if e.exit >= 0 {
		switch {
		case it.Stage == stageMutants:
			all, err = readScore(e)
		case it.Args[0] == "matrix":
			all, err = it.readMatrix(e)
		default:
			all, err = it.readRun(e)
		}
	}
	if err != nil {
		why := err.Error()
		if said := lastLine(e.stderr); !strings.Contains(said, why) {
			why = strings.TrimSuffix(why+": "+said, ": ")
		}
		all = []outcome{{Name: "the command", Mode: it.mode(), Kind: failed, Why: why}}
		switch {
		case errors.As(err, new(refused)) && it.Stage == stageKnown: // an option or a row of earlier nights that is gone
			all[0].Kind, all[0].Why = skipped, "assay "+strings.Join(it.Args, " ")+": "+lastLine(e.stderr)
		case it.Stage != stageMutants:
			all[0].Again = it.Args
		}
	}
	for i := range all {
		all[i].ID = fmt.Sprintf("%s.%d", it.ID, i+1)
	}
	return all
}

// refused is the error of a command that assay refused before it ran anything.
type refused struct{ error }

func lastLine(s string) string {
	s = strings.TrimSpace(s)
	return s[strings.LastIndex(s, "\n")+1:]
}

// verdicts are the exit codes of assay run, and what they mean here.
var verdicts = [...]struct {
	name string
	kind kind
}{{"valid", clean}, {"error", failed}, {"unknown", unknown}, {"invalid", broken}, {"permitted", permitted}}

// runObject is what is used here of the object of assay run.
type runObject struct {
	verdict
	Seed      *uint64
	Error     string
	Unknown   []string
	Anomalies []struct {
		Class, Explanation string
		Permitted          bool
	}
	Seeds []struct {
		verdict
		Seed      uint64
		Anomalies []string
		Covered   *had
	}
}

// verdict is that of one seed, or of several.
type verdict struct {
	Run     string
	Verdict string
	Exit    *int
}

// check returns the kind of a verdict that agrees with itself.
func (v *verdict) check(anomalies int) (kind, error) {
	switch {
	case v.Exit == nil || *v.Exit < 0 || *v.Exit >= len(verdicts) || verdicts[*v.Exit].name != v.Verdict:
		return failed, fmt.Errorf("its object has no verdict that goes with its exit code: %q", v.Verdict)
	case *v.Exit == 0 && anomalies > 0, *v.Exit >= 3 && anomalies == 0:
		return failed, fmt.Errorf("its object says %s with %d anomalies", v.Verdict, anomalies)
	}
	return verdicts[*v.Exit].kind, nil
}

func (it *item) readRun(e *ending) ([]outcome, error) {
	var o runObject
	if err := e.decode(&o); err != nil {
		return nil, err
	}
	k, err := o.check(len(o.Anomalies))
	switch {
	case err != nil:
		return nil, err
	case *o.Exit != e.exit:
		return nil, fmt.Errorf("%s, but its object says %s", e.how, o.Verdict)
	case k == failed && o.Run == "" && len(o.Seeds) == 0: // it was called wrongly
		return nil, refused{errors.New(cmp.Or(o.Error, "an error without a reason"))}
	case o.Seed == nil || strconv.FormatUint(*o.Seed, 10) != it.value("--seed"):
		return nil, errors.New("its object is about another seed")
	case k != failed && (k == broken) != (len(o.excluded()) > 0):
		return nil, fmt.Errorf("its object says %s, and its anomalies say something else", o.Verdict)
	case it.value("--seeds") != "":
		return it.readSeeds(&o)
	}
	one := outcome{Name: "seed " + it.value("--seed"), Mode: it.mode(), Kind: k, Why: cmp.Or(o.Error, strings.Join(o.Unknown, "; "), cmp.Or(o.excluded()...)), Runs: some(o.Run), Again: it.Args}
	for _, a := range o.Anomalies {
		one.Classes = append(one.Classes, a.Class)
	}
	return []outcome{one}, nil
}

// excluded returns the explanations of the anomalies that the contract excludes.
func (o *runObject) excluded() (all []string) {
	for _, a := range o.Anomalies {
		if !a.Permitted {
			all = append(all, a.Explanation)
		}
	}
	return all
}

// readSeeds returns an outcome for each seed that was asked for.
func (it *item) readSeeds(o *runObject) ([]outcome, error) {
	if strconv.Itoa(len(o.Seeds)) != it.value("--seeds") {
		return nil, fmt.Errorf("its object has %d seeds of %s", len(o.Seeds), it.value("--seeds"))
	}
	var all []outcome
	worst := clean
	for i, s := range o.Seeds {
		k, err := s.check(len(s.Anomalies))
		if err == nil && s.Seed != *o.Seed+uint64(i) {
			err = fmt.Errorf("seed %d is missing", *o.Seed+uint64(i))
		}
		if err != nil {
			return nil, err
		}
		worst = worst.or(k)
		all = append(all, outcome{
			Name: fmt.Sprintf("seed %d", s.Seed), Mode: it.mode(), Kind: k, Why: o.about(s.Seed), Classes: s.Anomalies, Runs: some(s.Run), Again: it.alone(s.Seed),
			Covered: s.Covered,
		})
	}
	if worst != verdicts[*o.Exit].kind {
		return nil, fmt.Errorf("its object says %s, and one of its seeds is %s", o.Verdict, worst)
	}
	return all, nil
}

// alone returns the command with one seed only.
func (it *item) alone(seed uint64) []string {
	args := slices.Clone(it.Args)
	i := slices.Index(args, "--seeds")
	args = slices.Delete(args, i, i+2)
	args[slices.Index(args, "--seed")+1] = strconv.FormatUint(seed, 10)
	return args
}

// about returns what the object of several seeds says about one. It explains the first of each
// kind.
func (o *runObject) about(seed uint64) string {
	for _, text := range slices.Concat([]string{o.Error}, o.Unknown, o.excluded()) {
		if why, ok := strings.CutPrefix(text, fmt.Sprintf("seed %d: ", seed)); ok {
			return why
		}
	}
	return ""
}

func some(run string) []string {
	if run == "" {
		return nil
	}
	return []string{run}
}
