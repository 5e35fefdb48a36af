package nemesis

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/assay-project/assay/harness"
)

// This file checks plans, and reads those that people write.

// begins returns when a strike begins at the earliest, from the start of the load; a circle of
// strikes that follow each other begins never, which is a negative time.
func begins(all []harness.Strike, i int) time.Duration {
	at := all[i].At
	for range all {
		if all[i].After == 0 {
			return at
		}
		next := slices.IndexFunc(all, func(s harness.Strike) bool { return s.ID == all[i].After })
		if next < 0 {
			return -1
		}
		i = next
		at += all[i].At
	}
	return -1
}

// Connected leaves out strikes that follow a missing strike.
func Connected(all []harness.Strike) []harness.Strike {
	for {
		n := len(all)
		all = slices.DeleteFunc(slices.Clone(all), func(s harness.Strike) bool {
			return s.After != 0 && !slices.ContainsFunc(all, func(o harness.Strike) bool { return o.ID == s.After })
		})
		if len(all) == n {
			return all
		}
	}
}

// mentioned returns the nodes that a strike names.
func mentioned(at *harness.Strike) []harness.NodeID {
	all := slices.Concat(at.Nodes, at.To)
	for _, w := range []*harness.When{at.When, at.Until} {
		if w != nil {
			all = append(all, w.Node)
		}
	}
	return all
}

// Check returns why a plan cannot be carried out during a load of this length, or nil. Unlike
// MakePlan, it allows lasting faults to overlap, because the author of a plan may want that.
func (s *Set) Check(p harness.Plan, load time.Duration) error {
	ids := make(map[int]bool)
	end, last := time.Duration(0), harness.Strike{} // the one that is healed last
	for i, at := range p.Strikes {
		if at.At < 0 || at.For <= 0 || at.At > math.MaxInt64-at.For {
			return fmt.Errorf("%w: strike %d (%s) has at %v and for %v (want at >= 0 and for > 0)", ErrPlan, at.ID, at.Fault, at.At, at.For)
		}
		if err := s.checkStrike(p.Strikes, i); err != nil {
			return fmt.Errorf("%w: strike %d: %w", ErrPlan, at.ID, err)
		}
		if ids[at.ID] {
			return fmt.Errorf("%w: duplicate strike id %d", ErrPlan, at.ID)
		}
		ids[at.ID] = true
		if over := begins(p.Strikes, i) + at.For; over > end {
			end, last = over, at
		}
	}
	for _, w := range p.Load {
		if w.At < 0 || w.For <= 0 {
			return fmt.Errorf("%w: a part of its load has at %v and for %v (want at >= 0 and for > 0)", ErrPlan, w.At, w.For)
		}
	}
	if end > load {
		return fmt.Errorf("%w in %v: its last fault (%s at %v) is healed at %v (want at least --time %v)",
			ErrPlan, load, last.Fault, end-last.For, end, (end + time.Second - 1).Truncate(time.Second))
	}
	return nil
}

// checkStrike says what is wrong with what a strike says beside its time.
func (s *Set) checkStrike(all []harness.Strike, i int) error {
	at := &all[i]
	spec, k, err := s.parse(at.Fault)
	switch {
	case err != nil:
		return err
	case begins(all, i) < 0:
		return fmt.Errorf("it follows strike %d, which is missing or follows it", at.After)
	case len(at.Nodes) > 0 && at.Fault == "promote:follower" && len(at.To) == 0: // the role says that it is forced
	case len(at.Nodes) > 0 && (spec.Moment != "" || strings.Contains(at.Fault, ":")):
		return fmt.Errorf("%s names its victims, and so does the key nodes (want one of them)", at.Fault)
	case at.Rush < 0 || at.Rush > time.Second: // the strike comes that much later, and no load's time allows for it
		return fmt.Errorf("it has a rush of %v (want 0 to 1s)", at.Rush)
	case len(at.To) > 0 && !k.ByName:
		return fmt.Errorf("%s has no messages to hold back from %s", at.Fault, join(at.To))
	}
	for _, w := range []*harness.When{at.When, at.Until} {
		if w != nil && (!slices.Contains(harness.PlanMoments(), w.Moment) || w.Node == "" || w.Behind < 0 || w.Later < 0) {
			return fmt.Errorf("unknown moment %q (want a moment and a node, as in \"led n1\"; the moments are %s)", w.Moment, harness.OneOf(names(harness.PlanMoments())))
		}
	}
	return nil
}

// ReadPlan reads and checks a plan. It is JSON as in a manifest ("plan"), or JSON or YAML with the
// keys of docs/faults.md.
func (s *Set) ReadPlan(r io.Reader, load time.Duration) (harness.Plan, error) {
	b, err := io.ReadAll(r)
	if err == nil {
		b, err = written(b)
	}
	if err != nil {
		return harness.Plan{}, fmt.Errorf("%w: %w", ErrPlan, err)
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	var p harness.Plan
	if err := d.Decode(&p); err != nil {
		return harness.Plan{}, fmt.Errorf("%w: %w (want strikes with the keys that docs/faults.md lists, such as fault, at, for and nodes)", ErrPlan, err)
	}
	if p.Strikes == nil { // a run without faults has an empty list in its manifest
		return harness.Plan{}, fmt.Errorf("%w: it has no strikes", ErrPlan)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return harness.Plan{}, fmt.Errorf("%w: unexpected data after its end", ErrPlan)
	}
	if err := s.Check(p, load); err != nil {
		return harness.Plan{}, err
	}
	slices.SortStableFunc(p.Strikes, func(a, b harness.Strike) int { return cmp.Compare(a.At, b.At) })
	return p, nil
}

// kept reports whether a plan is JSON as in a manifest, or broken JSON: ReadPlan says what is wrong
// with that.
func kept(b []byte) bool {
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	return bytes.HasPrefix(bytes.TrimSpace(b), []byte("{")) && (!json.Valid(b) || d.Decode(new(harness.Plan)) == nil)
}

// written returns a plan that a person wrote as it would be kept; one that was kept stays as it is.
func written(b []byte) ([]byte, error) {
	if kept(b) {
		return b, nil
	}
	var plan map[string]any
	if err := yaml.Unmarshal(b, &plan); err != nil {
		return nil, fmt.Errorf("it is neither JSON nor YAML: %w", err)
	}
	for _, list := range []string{"strikes", "load"} {
		entries, _ := plan[list].([]any)
		for i, each := range entries {
			entry, ok := each.(map[string]any)
			if !ok {
				return nil, fmt.Errorf("%s, entry %d: bad value %v (want keys and values)", list, i+1, each)
			}
			if entry["id"] == nil && list == "strikes" {
				entry["id"] = i + 1
			}
			if err := unfold(entry); err != nil {
				return nil, fmt.Errorf("%s, entry %d: %w", list, i+1, err)
			}
		}
	}
	return json.Marshal(plan)
}

// unfold turns the short forms of an entry into the long ones: times with units, a node instead of
// a list, and moments in one line.
func unfold(entry map[string]any) error {
	for _, key := range []string{"at", "for"} {
		v, ok := entry[key]
		if !ok {
			continue
		}
		d, err := time.ParseDuration(fmt.Sprint(v))
		if err != nil {
			return fmt.Errorf("%s: bad time %v (want 2s or 150ms, for example)", key, v)
		}
		delete(entry, key)
		entry[key+"_ns"] = int64(d)
	}
	for _, key := range []string{"nodes", "to"} {
		if text, ok := entry[key].(string); ok {
			entry[key] = []string{text}
		}
	}
	for _, key := range []string{"when", "until"} {
		text, ok := entry[key].(string)
		if !ok {
			continue
		}
		words := strings.Fields(text)
		if len(words) < 2 || len(words) > 3 {
			return fmt.Errorf("%s: bad value %q (want a moment and a node, as in \"led n1\")", key, text)
		}
		w := harness.When{Moment: harness.Moment(words[0]), Node: harness.NodeID(words[1])}
		if len(words) == 3 {
			var err error
			if w.Later, err = time.ParseDuration(words[2]); err != nil {
				w.Behind, err = strconv.ParseInt(words[2], 10, 64)
			}
			if err != nil || w.Behind != 0 && w.Moment != harness.MomentLags {
				return fmt.Errorf("%s: bad value %q (want a time at the end, as in \"led n1 20ms\", or after %s a number of bytes)", key, text, harness.MomentLags)
			}
		}
		entry[key] = w
	}
	return nil
}
