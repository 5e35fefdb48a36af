package configfile

import (
	"regexp"
	"sync"
	"testing"
)

// lazyPattern is a regular expression that is compiled at its first use. This package has over a
// hundred, and most processes read no configuration. Its methods are those of regexp.Regexp.
type lazyPattern func() *regexp.Regexp

// lazyRegexp is like regexp.MustCompile. Tests compile at once, so that they find a syntax error.
func lazyRegexp(expression string) lazyPattern {
	compile := sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expression) })
	if testing.Testing() {
		compile()
	}
	return compile
}

func (p lazyPattern) MatchString(s string) bool {
	return p().MatchString(s)
}

func (p lazyPattern) FindString(s string) string {
	return p().FindString(s)
}

func (p lazyPattern) FindStringSubmatch(s string) []string {
	return p().FindStringSubmatch(s)
}

func (p lazyPattern) FindAllString(s string, n int) []string {
	return p().FindAllString(s, n)
}

func (p lazyPattern) FindAllStringIndex(s string, n int) [][]int {
	return p().FindAllStringIndex(s, n)
}

func (p lazyPattern) FindAllStringSubmatch(s string, n int) [][]string {
	return p().FindAllStringSubmatch(s, n)
}

func (p lazyPattern) FindAllStringSubmatchIndex(s string, n int) [][]int {
	return p().FindAllStringSubmatchIndex(s, n)
}

func (p lazyPattern) ReplaceAllString(s, replacement string) string {
	return p().ReplaceAllString(s, replacement)
}

func (p lazyPattern) Split(s string, n int) []string {
	return p().Split(s, n)
}
