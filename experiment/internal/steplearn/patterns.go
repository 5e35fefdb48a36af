package steplearn

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/assay-project/assay/internal/records/disktrace"
)

// This file finds what generated names have in common, such as "tmp*" or "snap-*.part".

const (
	// A pattern needs minNames names that appeared at minMoments moments.
	minNames, minMoments = 4, 3
	// minConstantLength is the shortest common start of a random word that is not taken for a coincidence.
	minConstantLength = 3
	// lengthTolerance allows for a generated number without leading zeros.
	lengthTolerance = 2
)

var (
	partPattern    = regexp.MustCompile(`[[:alnum:]]+|[^[:alnum:]]`)
	lettersPattern = regexp.MustCompile(`^[[:alpha:]]*`)
	// constantPattern matches the parts of a name that may be the same in another run: a separator, a
	// number, a word, or a word with a version.
	constantPattern = regexp.MustCompile(`^([^[:alnum:]]|[[:alpha:]]*[0-9]*)$`)
)

// namePattern describes the names from one generator.
type namePattern struct {
	glob              string
	shortest, longest int // lengths of the names from which it was learned
}

func (p namePattern) fits(name string) bool {
	hasLength := p.shortest-lengthTolerance <= len(name) && len(name) <= p.longest+lengthTolerance
	return hasLength && disktrace.MatchesName(p.glob, name)
}

// affixes are the constant parts around the generated part of a name, with an N for each number.
type affixes struct{ prefix, suffix string }

// findPattern returns the pattern of the largest family among some files that have not recurred. all has every
// name that the glob could match.
func findPattern(files []*fileHistory, all []string) (_ namePattern, ok bool) {
	var best []*fileHistory
	var around affixes
	groups := groupByAffixes(files)
	byText := func(a, b affixes) int {
		return cmp.Or(cmp.Compare(a.prefix, b.prefix), cmp.Compare(a.suffix, b.suffix))
	}
	for _, a := range slices.SortedFunc(maps.Keys(groups), byText) {
		for _, family := range splitByLength(groups[a]) {
			if len(family) > len(best) && keepsAppearing(family) {
				best, around = family, a
			}
		}
	}
	if best == nil {
		return namePattern{}, false
	}
	var names []string
	for _, f := range best {
		names = append(names, f.name())
	}
	if around.prefix == "" {
		around.prefix = constantStart(best)
	}
	return namePattern{narrowestGlob(around, names, all), len(names[0]), len(names[len(names)-1])}, true
}

// groupByAffixes groups files by the leading and trailing parts that they share with several others.
func groupByAffixes(files []*fileHistory) map[affixes][]*fileHistory {
	counts, partsOf := make(map[string]int), make(map[*fileHistory][]string)
	for _, f := range files {
		for _, part := range partPattern.FindAllString(f.name(), -1) {
			if constantPattern.MatchString(part) {
				part = disktrace.KindOfName(part)
				counts[part]++
			}
			partsOf[f] = append(partsOf[f], part)
		}
	}
	groups := make(map[affixes][]*fileHistory)
	for _, f := range files {
		parts := partsOf[f]
		isGenerated := func(part string) bool { return counts[part] < minNames }
		first, end := slices.IndexFunc(parts, isGenerated), len(parts)
		if first < 0 {
			continue
		}
		for !isGenerated(parts[end-1]) {
			end--
		}
		a := affixes{strings.Join(parts[:first], ""), strings.Join(parts[end:], "")}
		groups[a] = append(groups[a], f)
	}
	return groups
}

// splitByLength sorts files by the length of their names, and splits them at each gap.
func splitByLength(files []*fileHistory) (families [][]*fileHistory) {
	slices.SortStableFunc(files, func(a, b *fileHistory) int { return len(a.name()) - len(b.name()) })
	for i, f := range files {
		if i == 0 || len(f.name()) > len(files[i-1].name())+1 {
			families = append(families, nil)
		}
		families[len(families)-1] = append(families[len(families)-1], f)
	}
	return families
}

func keepsAppearing(files []*fileHistory) bool {
	moments := make(map[moment]bool)
	for _, f := range files {
		moments[f.first] = true
	}
	return len(files) >= minNames && len(moments) >= minMoments
}

// constantStart returns the letters with which all names begin, as "tmp" does in Python's. It returns "" if the
// names ascend with time, because the start of a timestamp or a counter changes later.
func constantStart(files []*fileHistory) string {
	byName := slices.SortedFunc(slices.Values(files), func(a, b *fileHistory) int { return cmp.Compare(a.name(), b.name()) })
	start, last := lettersPattern.FindString(byName[0].name()), byName[len(byName)-1].name()
	for !strings.HasPrefix(last, start) {
		start = start[:len(start)-1]
	}
	ascends := slices.IsSortedFunc(byName, func(a, b *fileHistory) int {
		return cmp.Or(cmp.Compare(a.first.run, b.first.run), cmp.Compare(a.first.burst, b.first.burst))
	})
	if ascends || len(start) < minConstantLength {
		return ""
	}
	return start
}

// narrowestGlob returns the shortest glob that matches the names and as few others as possible, so that an
// episode does not crash at another file. It can only exclude them by their length.
func narrowestGlob(a affixes, names, all []string) (best string) {
	count := func(glob string, names []string) (n int) {
		for _, name := range names {
			if disktrace.MatchesName(glob, name) {
				n++
			}
		}
		return n
	}
	best = a.prefix + "*" + a.suffix
	fewest := count(best, all)
	for length := 1; length <= len(names[0]); length++ {
		for _, rest := range []string{"*", ""} {
			glob := a.prefix + strings.Repeat("?", length) + rest + a.suffix
			if n := count(glob, all); n < fewest && count(glob, names) == len(names) {
				best, fewest = glob, n
			}
		}
	}
	return best
}
