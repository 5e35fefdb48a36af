// This file reads files that are templates. A variant is the result of one choice of branches.
// Variants are evaluated separately, and a setting in which they differ is an assumption.

package configfile

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/assay-project/assay/harness/target"
)

const (
	// maxVariantBytes limits the total size of the variants, and maxRenderedBytes the work to find
	// distinct ones. The first two variants are exempt.
	maxVariantBytes  = 2 << 20
	maxRenderedBytes = 16 << 20

	conditionalCaveat = "it depends on a condition in the template, so the weakest branch is used"
)

// choice selects a branch of every condition.
type choice struct {
	last bool    // the branch that other conditions take: the first, or the last
	path *branch // it is taken, together with its enclosing branches; may be nil
}

func (c choice) render(templates []*template) (files []source) {
	forced := map[string]int{}
	for b := c.path; b != nil; b = b.enclosing {
		forced[b.condition] = b.index
	}
	for _, t := range templates {
		files = append(files, t.render(func(b *branch) bool {
			index, isForced := forced[b.condition]
			if !isForced && c.last {
				index = t.last[b.condition]
			}
			return b.index == index
		}))
	}
	return files
}

// renderVariants returns the distinct variants of the files: those with all first and all last
// branches, and those that differ from one of the two in a single condition. This covers every
// combination of three independent conditions. complete is false if a limit cut the list short.
func renderVariants(templates []*template) (variants [][]source, complete bool) {
	choices, size, templateSize := []choice{{}, {last: true}}, 0, 0
	for _, t := range templates {
		size += len(t.text)
		if len(t.tokens) > 1 {
			templateSize += len(t.text)
		}
		for _, b := range t.branches {
			choices = append(choices, choice{true, b}, choice{false, b})
			if b.index == 0 {
				choices = append(choices, choice{false, &branch{b.condition, t.last[b.condition], b.enclosing}})
			}
		}
	}
	sameText := func(a, b source) bool { return a.text == b.text && slices.Equal(a.gaps, b.gaps) }
	for i, c := range choices {
		variant := c.render(templates)
		isNew := !slices.ContainsFunc(variants, func(other []source) bool { return slices.EqualFunc(other, variant, sameText) })
		overLimit := i*templateSize > maxRenderedBytes || isNew && len(variants)*size > maxVariantBytes
		if i >= 2 && overLimit {
			return variants, false
		}
		if isNew {
			variants = append(variants, variant)
		}
	}
	return variants, true
}

// Read returns the scopes of one system, with an Input for each variant of the files. Files without
// template conditions have one variant. A scope is the configuration of one server, topic or client.
// Read also reads the files that the given ones refer to, but never the environment of this process,
// which need not be the server's. version overrides the servers' version, unless it is empty.
//
// A file in which nothing is recognized is an error. If the system has no scope, the error matches
// target.ErrOtherSystem. Read returns an error only if every variant has one.
func Read(files []target.UserFile, system System, version string) ([]*Input, error) {
	var templates []*template
	for _, f := range files {
		t, err := parseTemplate(newSource(f.Path, f.Text))
		if err != nil {
			return nil, err
		}
		templates = append(templates, t)
	}
	variants, complete := renderVariants(templates)
	var all []*Input
	var firstErr error
	readable := false
	for _, variant := range variants {
		input, err := readVariant(variant, system, version)
		all, firstErr, readable = append(all, input), cmp.Or(firstErr, err), readable || err == nil
	}
	if !readable {
		return nil, firstErr
	}
	if len(all) > 1 {
		markConditionalSettings(all)
	}
	all = slices.DeleteFunc(all, func(input *Input) bool { return len(input.Scopes) == 0 })
	for _, input := range all {
		for i := range input.Scopes {
			s := &input.Scopes[i]
			if !complete {
				s.Gaps = append(slices.Clip(s.Gaps), Gap{"a part of the templates' many branches (give the rendered files)", "", s.At})
			}
			s.assumeUnresolvedStorage()
		}
	}
	return all, nil
}

// identity is equal for the scopes that represent one component in different variants.
func (s Scope) identity() string {
	if s.Kind == Broker || s.Kind == Controller { // a condition may change a server's role and id
		return fmt.Sprint(s.At, s.qualifiers)
	}
	return fmt.Sprint(s.At, s.title())
}

// markConditionalSettings adds a caveat to each setting whose value is not the same in all variants.
func markConditionalSettings(variants []*Input) {
	type assignment struct{ scope, key, text string }
	occurrences := map[assignment]int{}
	for _, input := range variants {
		found := map[assignment]bool{}
		for _, s := range input.Scopes {
			id := s.identity()
			for key, v := range s.Values {
				found[assignment{id, key, v.Text}] = true
			}
		}
		for a := range found {
			occurrences[a]++
		}
	}
	conditional := map[string][]string{} // keys, by the identity of their scope
	for a, count := range occurrences {
		if count < len(variants) {
			conditional[a.scope] = append(conditional[a.scope], a.key)
		}
	}
	for _, input := range variants {
		for i := range input.Scopes {
			s := &input.Scopes[i]
			s.conditionalKeys = conditional[s.identity()]
			for _, key := range s.conditionalKeys {
				if v, set := s.Values[key]; set {
					v.Caveat = conditionalCaveat
					s.Values[key] = v
				}
			}
		}
	}
}
