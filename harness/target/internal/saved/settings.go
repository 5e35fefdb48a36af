package saved

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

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

// ReadSettings reads properties files. If a file repeats a key, the last value counts, as in Java.
func ReadSettings(files []target.UserFile) *Settings {
	s := &Settings{values: map[string]setting{}}
	for _, f := range files {
		earlier := maps.Clone(s.values)
		for _, p := range Properties(f.Text, Backslash) {
			exact, old := Unescape(p.Raw), earlier[p.Key]
			value := strings.TrimRightFunc(exact, unicode.IsSpace)
			if !strings.EqualFold(old.value, value) {
				old.differs = old.where
			}
			where := fmt.Sprintf("%s, line %d", f.Path, p.Line)
			s.values[p.Key] = setting{value: value, where: where, padded: value != exact, differs: old.differs}
		}
	}
	return s
}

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
