// Package secret keeps passwords and tokens out of everything that assay saves or prints.
//
// It treats two kinds of text differently. In the user's input, such as options and command lines, a
// secret becomes a placeholder like $ASSAY_SECRET_DSN (placeholder.go). assay works with that text, and
// reveals the value only to the code that needs it. In a rerun, the value comes from the environment
// variable. In text from other programs, such as errors and logs, the known secrets are overwritten
// with asterisks (mask.go).
//
// Never redact a whole JSON document or history: a password can also be a number or a field's name.
package secret

import (
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Set holds the secrets that are known. The zero value is empty. It is safe for concurrent use.
type Set struct {
	mu     sync.Mutex
	values []string          // the longest first; replaced, never changed in place
	named  map[string]string // the values of placeholders, by variable
}

// Clone returns an independent copy. The copy of nil is empty.
func (s *Set) Clone() *Set {
	if s == nil {
		return new(Set)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return &Set{values: s.values, named: maps.Clone(s.named)}
}

// known returns the secrets, the longest first. A nil Set has none.
func (s *Set) known() []string {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.values
}

// Add adds secrets, also in the forms that they have in URLs and quoted strings.
func (s *Set) Add(values ...string) {
	var forms []string
	for _, v := range slices.DeleteFunc(slices.Clone(values), isHarmless) {
		unescaped, _ := url.PathUnescape(v) // empty if v is not part of a URL
		quoted := strconv.Quote(v)
		forms = append(forms, v, unescaped, url.QueryEscape(v), quoted[1:len(quoted)-1])
		forms = slices.AppendSeq(forms, strings.FieldsFuncSeq(v, func(r rune) bool { return r == '\n' || r == '\r' }))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	all := slices.DeleteFunc(append(forms, s.values...), func(v string) bool { return v == "" })
	slices.Sort(all)
	slices.SortStableFunc(all, func(a, b string) int { return len(b) - len(a) })
	s.values = slices.Compact(all)
}

// Learn adds the secrets that it recognizes in the words of a command, or in a configuration.
func (s *Set) Learn(words ...string) {
	text := strings.Join(words, "\x00")
	for _, found := range slices.Concat(find(text), findInWords(text)) {
		s.Add(text[found.from:found.to])
	}
}

// LearnSetting adds a value whose name says that it is a secret, and any secrets within a value.
func (s *Set) LearnSetting(name, value string) {
	if IsName(name) || strings.HasPrefix(name, variablePrefix) {
		s.Add(value)
	}
	s.Learn(value)
}

// LearnEnvironment adds the secrets in this process's environment, which the user's commands inherit.
func (s *Set) LearnEnvironment() {
	for _, variable := range os.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		s.LearnSetting(name, value)
	}
}

// provider matches ${PROVIDER:NAME} and ${PROVIDER:PATH:KEY} in the configuration of a Kafka client. Those
// are an environment variable, and an entry of a file or a directory.
var provider = lazyPattern(`\$\{[^:}]+:(?:(\w+)|([^:}]+):([^}]+))\}`)

// LearnFile adds the secrets in a client's configuration, and in the variables and files that it
// refers to. It skips what it cannot read, because the client reports that.
func (s *Set) LearnFile(path string) {
	s.Learn(provider().ReplaceAllStringFunc(readRegular(path), func(ref string) string {
		parts := provider().FindStringSubmatch(ref)
		entry := regexp.MustCompile(`(?m)^\s*` + regexp.QuoteMeta(parts[3]) + `\s*[=:]\s*([^\r\n]+)`)
		if match := entry.FindStringSubmatch(readRegular(parts[2])); match != nil {
			return match[1]
		}
		return os.Getenv(parts[1]) + strings.TrimSpace(readRegular(filepath.Join(parts[2], parts[3])))
	}))
}

// readRegular returns the content of a file, but not of a pipe, which can be read only once.
func readRegular(path string) string {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	content, _ := os.ReadFile(path) // empty after an error
	return string(content)
}

// In reports whether a text has anything that looks like a secret.
func In(text string) bool { return len(find(text)) > 0 }
