// This file decides which text from users' files may be printed. Any value can contain a password,
// because a missing line break joins two settings. So only text with the form of a name is printed.

package configfile

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// redacted replaces text that is not printed.
const redacted = "(not shown)"

// maxPrintableLen is the length of the longest printed text, in characters. It is not a part of
// plainName, because a bounded repetition of \pL takes 12 MB to compile in every process.
const maxPrintableLen = 255

var (
	// plainName matches text without any of the separators that precede a password in an
	// assignment, a command line, a URL or a JAAS entry.
	plainName       = lazyRegexp(`^([\pL\pN_./%-]*|\(\w+\)|\$\{\w+\})$`)
	profileOperator = lazyRegexp(` *[,&|!()] *`)
	placeholder     = lazyRegexp(`\$[({]?[\w.-]+[)}]?`)
)

// Printable returns text if it is a single name, number or path, and otherwise a replacement.
func Printable(text string) string {
	if utf8.RuneCountInString(text) <= maxPrintableLen && plainName.MatchString(text) {
		return text
	}
	return redacted
}

// printableScript hides a word of a command line unless it is clearly a path. A password may end in .sh.
func printableScript(word string) string {
	if !strings.HasPrefix(strings.TrimLeft(word, "."), "/") {
		return redacted
	}
	return Printable(word)
}

// printableProfile is like Printable, but accepts a list or an expression of Spring profiles.
func printableProfile(text string) string {
	if slices.ContainsFunc(profileOperator.Split(text, -1), func(name string) bool { return Printable(name) != name }) {
		return redacted
	}
	return text
}

// withPrintablePlaceholder redacts the name of an unresolved placeholder unless the rest of the
// value is printable, because the text after a $ in a password looks like a placeholder name.
func (v Value) withPrintablePlaceholder() Value {
	named := v.Unresolved != "" && v.Unresolved != templateExpression
	if named && Printable(placeholder.ReplaceAllString(v.Text, "")) == redacted {
		v.Unresolved = redacted
	}
	return v
}
