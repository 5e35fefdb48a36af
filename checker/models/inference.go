package models

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/histories/jepsen"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/output/usage"
)

// isNoOp reports whether a Jepsen op's function (its :f field) changes no data in any workload.
func isNoOp(f string) bool {
	return slices.Contains([]string{"crash", "debug-topic-partitions", "sleep", "log"}, f)
}

// chooseModel returns the model that the options name, or else the only one that fits.
func chooseModel(h *jepsen.History, opts Options) (model, error) {
	name, all := opts.Model, allModels()
	hasName := func(m model) bool { return m.name == name }
	if name != "" && !slices.ContainsFunc(all, hasName) {
		return model{}, unknownModelError(name)
	}
	if o, kind := findTransaction(h); o != nil && (name != "multi-register" || kind != registerTxnKind) {
		return model{}, opErrorf(o, "the history has %s, and assay does not check transactions other than Kafka's: use Elle", kind)
	}
	if name == "" && len(h.Ops) == 0 {
		return model{}, errors.New("the history has no client operations")
	}
	if name == "" {
		switch matches := matchingModels(h); len(matches) {
		case 0:
			return model{}, fmt.Errorf("no model fits the functions %.200s with these values: choose one with --as %s",
				strings.Join(functionsOf(h), ", "), text.Or(Names()))
		case 1:
			name = matches[0]
		default:
			return model{}, fmt.Errorf("several models fit: choose one with --as %s", text.Or(matches))
		}
	}
	if opts.Initial != "" && !strings.HasSuffix(name, "register") && !strings.HasSuffix(name, "counter") && name != "bank" {
		return model{}, fmt.Errorf("the %s model always starts empty: omit --initial", name)
	}
	return all[slices.IndexFunc(all, hasName)], nil
}

func unknownModelError(name string) error {
	if slices.Contains([]string{"list-append", "rw-register", "long-fork", "txn", "comments"}, name) {
		return errors.New(name + " is a transactional test, and assay does not check transactions other than Kafka's: use Elle or Jepsen")
	}
	return usage.Unknown("model", name, Names())
}

// modelHint returns an error suffix that suggests the matching models, or "" if there is none.
func modelHint(h *jepsen.History) string {
	if matches := matchingModels(h); len(matches) > 0 {
		return " (want --as " + text.Or(matches) + ")"
	}
	return ""
}

const registerTxnKind = "transactions over registers (rw-register or long-fork)"

// findTransaction returns the first op that is a database transaction, and says of which kind.
func findTransaction(h *jepsen.History) (first *op, kind string) {
	for i := range h.Ops {
		o := &h.Ops[i]
		if o.F != "txn" && o.F != "read" && o.F != "write" {
			continue
		}
		for step := range o.In.Items() {
			switch microOpFunc(step) {
			case "append":
				return o, "transactions over lists (list-append)"
			case "r", "w":
				first, kind = cmp.Or(first, o), registerTxnKind
			}
		}
	}
	return first, kind
}

// microOpFunc returns the function of a micro-op such as [:send 0 1].
func microOpFunc(step jepsen.Value) string {
	for f := range step.Items() {
		return f.Text()
	}
	return ""
}

func functionsOf(h *jepsen.History) []string {
	seen := make(map[string]bool)
	var fs []string
	for i := range h.Ops {
		if f := h.Ops[i].F; !seen[f] && !isNoOp(f) {
			seen[f], fs = true, append(fs, f)
		}
	}
	return fs
}

// matchingModels returns the models that have every function of a history, and fit its values.
func matchingModels(h *jepsen.History) (names []string) {
	fs, s := functionsOf(h), traitsOf(h)
	adds := slices.Contains(fs, "add") || slices.Contains(fs, "broadcast")
	for _, m := range allModels() {
		known := m.functions()
		if slices.ContainsFunc(fs, func(f string) bool { return known[f] == "" }) {
			continue
		}
		fits := true
		switch m.name {
		case "register":
			fits = !s.microOps && (!s.lists && !s.maps || s.listsWritten) // otherwise reads return collections that were never written
		case "cas-register":
			fits = slices.Contains(fs, "cas")
		case "multi-register":
			fits = s.microOps && !s.messages
		case "log":
			fits = s.messages || !s.microOps
		case "set":
			fits = !s.numbers && !s.maps && (adds || s.lists)
		case "set-full", "linearizable-set":
			fits = !s.numbers && !s.maps && (adds || s.lists) && !s.onlyFinalReads // with only final reads, set is enough
		case "counter":
			fits = !s.lists && !s.maps && adds
		case eventualCounter:
			fits = false // weaker than counter, so never inferred
		case "bank":
			fits = !s.lists && !s.numbers && (s.maps || slices.Contains(fs, "transfer"))
		}
		if fits {
			names = append(names, m.name)
		}
	}
	return names
}

// valueTraits describes the values of a history, for inferring its model.
type valueTraits struct {
	numbers, lists, maps bool // the types of read results
	listsWritten         bool
	onlyFinalReads       bool // every read is the last op of its key
	microOps, messages   bool // values are lists of micro-ops; some of them send or poll
}

func traitsOf(h *jepsen.History) valueTraits {
	copies := slices.Clone(h.Ops)
	ops := make([]*op, len(copies))
	s := valueTraits{onlyFinalReads: true}
	for i := range copies {
		ops[i] = &copies[i]
	}
	groups, _ := groupByKey(ops, false) // it can fail only if independent is set
	for _, group := range groups {
		for i, o := range group {
			for step := range o.In.Items() {
				f := microOpFunc(step)
				s.messages = s.messages || f == "send" || f == "poll"
				s.microOps = s.microOps || s.messages || f == "read" || f == "write"
			}
			isCollection := o.In.IsList() || o.In.IsMap() || isOK(o) && (o.Out.IsList() || o.Out.IsMap())
			s.listsWritten = s.listsWritten || o.F == "write" && isCollection
			if strings.HasSuffix(o.F, "read") && isOK(o) {
				_, number := o.Out.Int()
				s.numbers, s.lists, s.maps = s.numbers || number, s.lists || o.Out.IsList(), s.maps || o.Out.IsMap()
				s.onlyFinalReads = s.onlyFinalReads && i == len(group)-1
			}
		}
	}
	return s
}
