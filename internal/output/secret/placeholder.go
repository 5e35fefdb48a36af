// This file replaces the secrets in the user's input with placeholders, and puts them back.

package secret

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/internal/output/text"
)

const variablePrefix = "ASSAY_SECRET_"

var (
	// placeholder matches $NAME, which is also valid in a URL, or else ${NAME}.
	placeholder = lazyPattern(`\$(?:\{(` + variablePrefix + `\w+)\}|(` + variablePrefix + `\w+))`)
	nonWord     = lazyPattern(`\W+`)
	// leadingName captures the name in "--name=value", "name=value" and "--set=name=value".
	leadingName = lazyPattern(`^(?:--set(?:-\w)?=)?-*([\w.-]+)=`)
)

// HideOption returns an option's value with placeholders. If the name says that the option is a
// secret, the whole value becomes one.
func (s *Set) HideOption(name, value string) string {
	if IsName(name) && !isHarmless(value) {
		return s.replace(value, []span{{0, len(value)}}, func(int) string { return name })
	}
	return s.replace(value, s.learn(literal, value), func(int) string { return name })
}

// HideText returns the text of a file with placeholders, which are named after name.
func (s *Set) HideText(name, text string) string {
	return s.replace(text, s.learn(file, text), func(int) string { return name })
}

// HideTemplates returns the words of a command in a file with placeholders, which are named after name.
func (s *Set) HideTemplates(name string, words []string) []string {
	text := strings.Join(words, "\x00")
	return strings.Split(s.replace(text, s.learn(templated, text), func(int) string { return name }), "\x00")[:len(words)]
}

// HideWords returns the words of a command with placeholders, which are named after their flags. It
// also hides the known secrets, so the result suits only a rerun that reveals all words.
func (s *Set) HideWords(words []string) []string {
	if len(words) == 0 {
		return words
	}
	text := strings.Join(words, "\x00")
	spans := s.learn(literal, text)
	spans = append(spans, s.known().occurrences([]byte(text))...)
	return strings.Split(s.replace(text, spans, func(position int) string {
		i := strings.Count(text[:position], "\x00")
		wordStart := strings.LastIndexByte(text[:position], 0) + 1
		isValue := i > 0 && len(words[i-1]) > 2 && strings.HasPrefix(words[i-1], "-") && !strings.Contains(words[i-1], "=")
		switch name := leadingName().FindStringSubmatch(text[wordStart:position]); {
		case name != nil:
			return name[1]
		case isValue:
			return words[i-1]
		}
		return "argument"
	}), "\x00")
}

// replace puts a placeholder in each span. nameAt returns the name for a position in the text.
func (s *Set) replace(text string, spans []span, nameAt func(position int) string) string {
	var b strings.Builder
	end := 0
	existing := placeholder().FindAllStringIndex(text, -1)
	for _, found := range merge(spans) {
		if slices.ContainsFunc(existing, func(p []int) bool { return p[0] <= found.from && found.to <= p[1] }) {
			continue
		}
		variable := s.define(nameAt(found.from), s.Expand(text[found.from:found.to]))
		if next := text[found.to:min(found.to+1, len(text))]; next != "" && !nonWord().MatchString(next) {
			variable = "{" + variable + "}"
		}
		b.WriteString(text[end:found.from] + "$" + variable)
		end = found.to
	}
	return b.String() + text[end:]
}

// define returns the variable for a secret. A number tells apart different values of one name.
func (s *Set) define(name, value string) string {
	base := variablePrefix + strings.ToUpper(strings.Trim(nonWord().ReplaceAllString(name, "_"), "_"))
	for variable, n := base, 2; ; variable, n = base+"_"+strconv.Itoa(n), n+1 {
		if s.bind(variable, value) == value {
			return variable
		}
	}
}

// bind returns the value of a variable. If neither the Set nor the environment has one, the variable
// gets the fallback, which may be empty.
func (s *Set) bind(variable, fallback string) string {
	s.mu.Lock()
	value, isBound := s.named[variable]
	if !isBound {
		if value = os.Getenv(variable); value == "" {
			value = fallback
		}
		if s.named == nil {
			s.named = make(map[string]string)
		}
		if value != "" {
			s.named[variable] = value
		}
	}
	s.mu.Unlock()
	if !isBound {
		s.AddExact(value)
	}
	return value
}

func variableOf(placeholder string) string { return strings.Trim(placeholder, "${}") }

// Expand replaces the placeholders whose values the Set or the environment has. Call Require before
// anything runs with the result.
func (s *Set) Expand(text string) string {
	if s == nil || !strings.Contains(text, variablePrefix) {
		return text
	}
	return placeholder().ReplaceAllStringFunc(text, func(p string) string {
		if value := s.bind(variableOf(p), ""); value != "" {
			return value
		}
		return p
	})
}

// Require returns an error if a placeholder in a text has no value. where says what the text is.
func (s *Set) Require(where, text string) error {
	if missing := placeholder().FindString(s.Expand(text)); missing != "" {
		return fmt.Errorf("%s needs a secret that assay did not save: put it in the environment variable %s", where, variableOf(missing))
	}
	return nil
}

// ShellWord quotes a word for a program that knows no placeholders. The shell expands them, and fails
// if a variable is not set.
func ShellWord(word string) string {
	return placeholder().ReplaceAllStringFunc(text.ShellWord(word), func(p string) string { return `'"${` + variableOf(p) + `:?}"'` })
}

// Variables returns the environment with which a child process can expand the texts.
func (s *Set) Variables(texts ...string) (env []string) {
	for _, p := range placeholder().FindAllString(strings.Join(texts, " "), -1) {
		env = append(env, variableOf(p)+"="+s.Expand(p))
	}
	slices.Sort(env)
	return slices.Compact(env)
}
