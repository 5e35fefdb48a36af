// Package secret keeps passwords and tokens out of everything that assay saves or prints.
//
// It treats two kinds of text differently. In the user's input, such as options and command lines, a
// secret becomes a placeholder like $ASSAY_SECRET_DSN (placeholder.go). assay works with that text, and
// reveals the value only to the code that needs it. In a rerun, the value comes from the environment
// variable. In text from other programs, such as errors and logs, the known secrets are overwritten
// with asterisks (mask.go, logs.go). A saved data directory also hides private keys (private_keys.go) and
// the values that templates take from the environment (variables.go).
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
	mu      sync.Mutex
	secrets secrets
	named   map[string]string // the values of placeholders, by variable
}

// secrets is the content of a Set. Its slices are replaced, never changed in place.
type secrets struct {
	values    []string   // the longest first
	logins    []string   // NAME:PASSWORD, in which even a short password is recognized
	variables []variable // their values are also in values
	arguments []string   // see AddArguments
}

// Clone returns an independent copy. The copy of nil is empty.
func (s *Set) Clone() *Set {
	if s == nil {
		return new(Set)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return &Set{secrets: s.secrets, named: maps.Clone(s.named)}
}

// Values returns the secrets, for AddExact in another process. A nil Set has none.
func (s *Set) Values() []string { return s.known().values }

func (s *Set) known() secrets {
	if s == nil {
		return secrets{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.secrets
}

// Add adds the values of settings that may be secrets, except for switches and the names of files.
func (s *Set) Add(values ...string) {
	s.AddExact(slices.DeleteFunc(slices.Clone(values), isHarmless)...)
}

// AddLogin adds a user's password, whatever it looks like.
func (s *Set) AddLogin(name, password string) {
	if password == "" {
		return
	}
	s.AddExact(password)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.secrets.logins = append(slices.Clip(s.secrets.logins), name+":"+password)
}

// AddExact adds values that are certainly secrets, also in the forms that they have in URLs and quoted
// strings.
func (s *Set) AddExact(values ...string) {
	var forms []string
	for _, v := range values {
		unescaped, _ := url.PathUnescape(v) // empty if v is not part of a URL
		quoted := strconv.Quote(v)
		forms = append(forms, v, unescaped, url.QueryEscape(v), quoted[1:len(quoted)-1])
		forms = slices.AppendSeq(forms, strings.FieldsFuncSeq(v, func(r rune) bool { return r == '\n' || r == '\r' }))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	all := slices.DeleteFunc(append(forms, s.secrets.values...), func(v string) bool { return v == "" })
	slices.Sort(all)
	slices.SortStableFunc(all, func(a, b string) int { return len(b) - len(a) })
	s.secrets.values = slices.Compact(all)
}

// Learn adds the secrets that it recognizes in the words of a command, or in a program's output.
func (s *Set) Learn(words ...string) { s.learn(literal, strings.Join(words, "\x00")) }

// learn adds the secrets in a text, and returns their positions.
func (s *Set) learn(x syntax, text string) []span {
	all := x.find(text)
	for _, found := range all {
		s.AddExact(text[found.from:found.to])
	}
	return all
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
	s.learn(file, provider().ReplaceAllStringFunc(readRegular(path), func(ref string) string {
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
func In(text string) bool { return len(file.find(text)) > 0 }
