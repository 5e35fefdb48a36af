package saved

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// Settings are the keys and values of a server's files of Java properties. Such files have secrets,
// so an error names only values that somebody asked for.
type Settings struct {
	values map[string]setting
	err    error
}

type setting struct{ value, where string }

// ReadSettings reads files. Of equal keys the last one counts, as in Java. It leaves out lines that
// are no setting, as Java in effect does.
func ReadSettings(files []target.UserFile) *Settings {
	s := &Settings{values: map[string]setting{}}
	form := regexp.MustCompile(`^([A-Za-z][\w.-]*)(?:\s*[=:]\s*|\s+)(.*)$`)
	for _, f := range files {
		lines := regexp.MustCompile(`\r\n|\r|\n`).Split(Text(f.Text), -1)
		for i := 0; i < len(lines); i++ {
			where, line := fmt.Sprintf("%s, line %d", f.Path, i+1), strings.TrimSpace(lines[i])
			if line == "" || line[0] == '#' || line[0] == '!' {
				continue
			}
			for ; Continues(line) && i+1 < len(lines); i++ {
				line = line[:len(line)-1] + strings.TrimSpace(lines[i+1])
			}
			if m := form.FindStringSubmatch(line); m != nil {
				s.values[m[1]] = setting{m[2], where}
			}
		}
	}
	return s
}

// Continues reports whether a line of properties goes on: it ends with an odd number of
// backslashes.
func Continues(line string) bool { return (len(line)-len(strings.TrimRight(line, `\`)))%2 == 1 }

// Has reports whether any of some keys is set.
func (s *Settings) Has(keys ...string) bool {
	return slices.ContainsFunc(keys, func(key string) bool { return s.values[key].where != "" })
}

// Text returns the value of a key; "": it is not set.
func (s *Settings) Text(key string) string { return s.values[key].value }

// Word returns the value of a key, which is one of words in any case. The first is the default.
func (s *Settings) Word(key string, words ...string) string {
	if i := slices.IndexFunc(words, func(w string) bool { return strings.EqualFold(w, s.Text(key)) }); i >= 0 {
		return words[i]
	}
	s.refuse(key, harness.OneOf(words))
	return words[0]
}

// Number returns the value of a key, which is a number from 1.
func (s *Settings) Number(key string, byDefault int64) int64 {
	if n, err := strconv.ParseInt(s.Text(key), 10, 64); err == nil && n > 0 {
		return n
	}
	s.refuse(key, "a number from 1")
	return byDefault
}

func (s *Settings) refuse(key, want string) {
	is, set := s.values[key]
	if !set || s.err != nil {
		return
	}
	if strings.Contains(is.value, "#") {
		want += "; a comment needs a line of its own"
	}
	s.err = fmt.Errorf("%s: %s=%.60q (want %s)", is.where, key, is.value, want)
}

// Err returns the first value that Word or Number could not take.
func (s *Settings) Err() error { return s.err }

// Misspelt returns a note for each key that differs from a known one only in its case. A server
// ignores such a key.
func (s *Settings) Misspelt(known ...string) (notes []string) {
	for _, want := range known {
		for key, is := range s.values {
			if key != want && strings.EqualFold(key, want) {
				notes = append(notes, fmt.Sprintf("%s: the broker ignores %s, which it spells %s", is.where, key, want))
			}
		}
	}
	return notes
}
