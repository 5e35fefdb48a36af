package saved

import (
	"fmt"
	"maps"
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

type setting struct {
	value, where string
	padded       bool   // spaces follow the value
	differs      string // where an earlier file has another value
}

// ReadSettings reads files. Of equal keys in a file the last one counts, as in Java. It leaves out
// lines that are no setting, as Java in effect does.
func ReadSettings(files []target.UserFile) *Settings {
	s := &Settings{values: map[string]setting{}}
	form := regexp.MustCompile(`^([A-Za-z][\w.-]*)(?:\s*[=:]\s*|\s+)(.*)$`)
	for _, f := range files {
		earlier := maps.Clone(s.values)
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
				old := earlier[m[1]]
				if !strings.EqualFold(old.value, m[2]) {
					old.differs = old.where
				}
				s.values[m[1]] = setting{m[2], where, strings.TrimRight(lines[i], " \t") != lines[i], old.differs}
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

// Agree makes it an error if the files differ in one of some keys. The weakest broker decides what
// is lost, and not the last file.
func (s *Settings) Agree(keys ...string) {
	for _, key := range keys {
		if is := s.values[key]; is.differs != "" && s.err == nil {
			s.err = fmt.Errorf("the files differ in %s (%s; %s): give one broker's at a time", key, is.differs, is.where)
		}
	}
}

// Unpadded makes it an error if spaces follow the value of one of some keys. Java keeps them.
func (s *Settings) Unpadded(keys ...string) {
	for _, key := range keys {
		if is := s.values[key]; is.padded && s.err == nil {
			s.err = fmt.Errorf("%s: %s=%.60q (want no space at its end; the broker may ignore it otherwise)", is.where, key, is.value+" ")
		}
	}
}

// Name is Word for a server that ignores a word in another case.
func (s *Settings) Name(key string, words ...string) string {
	word := s.Word(key, words...)
	if word != s.Text(key) {
		s.refuse(key, harness.OneOf(words)+"; the broker ignores it otherwise")
	}
	return word
}

// Err returns the first error about a value.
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
