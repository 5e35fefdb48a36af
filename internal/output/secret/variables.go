// This file hides the values that templates take from the environment, in the files and the command that
// start a server without assay. Each is a secret, whatever its name and length.

package secret

import (
	"slices"
	"strings"

	"github.com/assay-project/assay/internal/output/text"
)

// variable is an environment variable that a template has read.
type variable struct {
	name, value string
	rendered    string // a word or a file that the template produced; may be empty
}

var shellName = lazyPattern(`^[A-Za-z_]\w*$`)

// AddVariable is Add for an environment variable. rendered are the words or files into which a template has
// put the value. Elsewhere, a short value is recognized only after the variable's name.
func (s *Set) AddVariable(name, value string, rendered ...string) {
	if isHarmless(value) {
		return
	}
	s.AddExact(value)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range append([]string{""}, rendered...) {
		if v := (variable{name, value, r}); !slices.Contains(s.secrets.variables, v) {
			s.secrets.variables = append(slices.Clip(s.secrets.variables), v)
		}
	}
}

// AddArguments makes ScriptWord mask the arguments into which a command has split a variable's value. Elsewhere
// they stay, because one may be the name of a file.
func (s *Set) AddArguments(command, value string) {
	before, _, isUsed := strings.Cut(command, value)
	if !isUsed || len(strings.Fields(value)) < 2 {
		return
	}
	first, end := len(strings.Fields(before+"x"))-1, len(strings.Fields(before+value)) // with any text that touches it
	s.mu.Lock()
	defer s.mu.Unlock()
	s.secrets.arguments = slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.secrets.arguments, strings.Fields(command)[first:end]))))
}

// positionsIn returns where a rendered word or file has the variable's value.
func (v variable) positionsIn(rendered string) []span {
	all := positions([]byte(rendered), v.value)
	if len(v.value) >= minDistinctBytes {
		return all
	}
	if rendered != v.rendered {
		return nil
	}
	isPartOfWord := func(s span) bool { return isWordAt(rendered, s.from-1) || isWordAt(rendered, s.to) }
	if whole := slices.DeleteFunc(slices.Clone(all), isPartOfWord); len(whole) > 0 {
		return whole
	}
	return all
}

func isWordAt(text string, i int) bool {
	return i >= 0 && i < len(text) && !nonWord().MatchString(text[i:i+1])
}

// endsWithNameOf reports whether a text ends with the name of a variable that has a value.
func (k secrets) endsWithNameOf(text, value string) bool {
	return slices.ContainsFunc(k.variables, func(v variable) bool {
		before, hasName := strings.CutSuffix(text, v.name)
		return hasName && v.value == value && !isWordAt(before, len(before)-1)
	})
}

// MaskRendered is Mask for a word or a file that a template may have produced. It also masks the short
// values of that template's variables, and all PEM private keys.
func (s *Set) MaskRendered(rendered string) string {
	masked, known := []byte(rendered), s.known()
	maskKeys(masked, len(masked))
	known.mask(masked)
	for _, v := range known.variables {
		for _, found := range v.positionsIn(rendered) {
			overwrite(masked[found.from:found.to])
		}
	}
	return string(masked)
}

// ScriptWord quotes a word for a shell script. The value of a variable becomes "${NAME:?}", with which the
// shell fails unless the variable is set. isMasked reports whether asterisks replace another secret.
func (s *Set) ScriptWord(word string) (quoted string, isMasked bool) {
	masked, end := s.MaskRendered(word), 0
	if slices.Contains(s.known().arguments, word) {
		masked = strings.Repeat("*", len(word))
	}
	addUntil := func(to int) {
		if to > end || word == "" {
			quoted += text.ShellWord(masked[end:to])
			isMasked = isMasked || masked[end:to] != word[end:to]
		}
	}
	longestAt := make(map[int]variable)
	for _, v := range s.known().variables {
		for _, found := range v.positionsIn(word) {
			if shellName().MatchString(v.name) && len(v.value) > len(longestAt[found.from].value) {
				longestAt[found.from] = v
			}
		}
	}
	for i := range len(word) {
		if v, ok := longestAt[i]; ok && i >= end {
			addUntil(i)
			quoted += `"${` + v.name + `:?}"`
			end = i + len(v.value)
		}
	}
	addUntil(len(word))
	return quoted, isMasked
}
