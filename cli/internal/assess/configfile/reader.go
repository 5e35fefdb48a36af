package configfile

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/harness"
)

// Reader parses the settings of a Scope (one server, topic or client) and keeps the first error. An
// error never quotes the value, which may contain a secret.
type Reader struct {
	scope Scope
	err   error
}

// Reader returns a Reader for the scope.
func (s Scope) Reader() *Reader { return &Reader{scope: s} }

// Err returns the first error about a value.
func (r *Reader) Err() error { return r.err }

// Has reports whether any of the keys is set.
func (r *Reader) Has(keys ...string) bool {
	return slices.ContainsFunc(keys, func(key string) bool {
		_, set := r.scope.Values[key]
		return set
	})
}

// Text returns the value of a key, or "" if it is not set.
func (r *Reader) Text(key string) string { return r.scope.Values[key].Text }

// Enum returns the value of a key, which must be one of the allowed values, ignoring case. The
// first allowed value is the default.
func (r *Reader) Enum(key string, allowed ...string) string {
	if i := slices.IndexFunc(allowed, func(w string) bool { return strings.EqualFold(w, r.Text(key)) }); i >= 0 {
		return allowed[i]
	}
	r.reject(key, harness.OneOf(allowed))
	return allowed[0]
}

// CaseSensitiveEnum is like Enum, but rejects a value in the wrong case, because the server would
// ignore it.
func (r *Reader) CaseSensitiveEnum(key string, allowed ...string) string {
	word := r.Enum(key, allowed...)
	if word != r.Text(key) {
		r.reject(key, harness.OneOf(allowed)+"; the broker ignores it otherwise")
	}
	return word
}

// PositiveInt returns the value of a key, which must be a positive integer.
func (r *Reader) PositiveInt(key string, defaultValue int64) int64 {
	if n, err := strconv.ParseInt(r.Text(key), 10, 64); err == nil && n > 0 {
		return n
	}
	r.reject(key, "a number from 1")
	return defaultValue
}

func (r *Reader) reject(key, want string) {
	v, set := r.scope.Values[key]
	switch {
	case !set || r.err != nil:
	case v.Unresolved != "":
		r.err = fmt.Errorf("%s: %s depends on %s, which has no value in these files: "+
			"add a .env file that sets it, or give the rendered file",
			v.At, key, v.Unresolved)
	case strings.Contains(v.Text, "#"):
		r.err = fmt.Errorf("%s: invalid %s (want %s; a comment needs a line of its own)", v.At, key, want)
	case strings.Contains(v.Text, "="):
		r.err = fmt.Errorf("%s: invalid %s (want %s; each setting needs a line of its own)", v.At, key, want)
	case strings.ContainsAny(v.Text, `"'`):
		r.err = fmt.Errorf("%s: invalid %s (want %s, without quotes)", v.At, key, want)
	default:
		r.err = fmt.Errorf("%s: invalid %s (want %s)", v.At, key, want)
	}
}

// RejectTrailingSpace records an error if the value of one of the keys has trailing white space,
// which Java does not trim.
func (r *Reader) RejectTrailingSpace(keys ...string) {
	for _, key := range keys {
		if v := r.scope.Values[key]; v.Padded && r.err == nil {
			r.err = fmt.Errorf("%s: invalid %s (want no space at its end; the broker may ignore it otherwise)", v.At, key)
		}
	}
}

// IgnoredSettingNotes returns a note for each setting that the server ignores, such as a key that
// differs from a known one only in case or punctuation, or a variable meant for another image.
func (r *Reader) IgnoredSettingNotes(known ...string) []string {
	notes := slices.Clone(r.scope.ignored)
	spelling := map[string]string{}
	for _, key := range known {
		spelling[normalizeKey(key)] = key
	}
	for _, key := range slices.Sorted(maps.Keys(r.scope.Values)) {
		if want, ok := spelling[normalizeKey(key)]; ok && key != want {
			notes = append(notes, fmt.Sprintf("%s: the broker ignores %s, which it spells %s", r.scope.Values[key].At, key, want))
		}
	}
	return notes
}

// normalizeKey returns a key in lower case and without separators.
func normalizeKey(key string) string {
	return strings.Map(func(r rune) rune {
		if strings.ContainsRune("._-\u00a0", r) {
			return -1
		}
		return r
	}, strings.ToLower(key))
}
