package configfile

import (
	"slices"
	"strings"
)

// entry is one assignment. In a list of entries, the last one for a key wins.
type entry struct {
	key string
	Value
}

func newEntry(key, text string, at Position) entry { return entry{key, Value{Text: text, At: at}} }

// lookup returns the effective value of a key, which is its last assignment.
func lookup(entries []entry, key string) (Value, bool) {
	for _, e := range slices.Backward(entries) {
		if e.key == key {
			return e.Value, true
		}
	}
	return Value{}, false
}

// withinPrefix returns the entries whose keys start with one of the prefixes, with the prefix
// removed. Later prefixes take precedence.
func withinPrefix(entries []entry, prefixes ...string) (found []entry) {
	for _, prefix := range prefixes {
		for _, e := range entries {
			if key, ok := strings.CutPrefix(e.key, prefix); ok {
				found = append(found, entry{key, e.Value})
			}
		}
	}
	return found
}

// selectAs returns copies of the entries with oldKey, renamed to newKey.
func selectAs(entries []entry, oldKey, newKey string) (found []entry) {
	for _, e := range entries {
		if e.key == oldKey {
			found = append(found, entry{newKey, e.Value})
		}
	}
	return found
}

func hasKey(entries []entry, pattern lazyPattern) bool {
	return slices.ContainsFunc(entries, func(e entry) bool { return pattern.MatchString(e.key) })
}
