// Package listflag makes a newline separate the items of a list flag, like a comma. Such values come
// from "$(cat FILE)" and from blocks in CI files, and pflag reads only their first line.
package listflag

import (
	"strings"

	"github.com/spf13/pflag"
)

// AcceptLines applies to every comma-separated slice flag of a set. Call it after the flags are
// defined.
func AcceptLines(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		if slice, ok := f.Value.(pflag.SliceValue); ok && strings.HasSuffix(f.Value.Type(), "Slice") {
			f.Value = sliceValue{value{f.Value}, slice}
		}
	})
}

// AcceptLinesIn applies to a string flag whose value is a comma-separated list.
func AcceptLinesIn(f *pflag.Flag) { f.Value = value{f.Value} }

type value struct{ pflag.Value }

type sliceValue struct {
	value
	pflag.SliceValue
}

// Set joins the lines of text. It ignores empty lines, and space or a comma at either end of a line.
func (v value) Set(text string) error {
	if !strings.ContainsAny(text, "\r\n") {
		return v.Value.Set(text)
	}
	var lines []string
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' || r == '\r' }) {
		if line = strings.Trim(line, " \t,"); line != "" {
			lines = append(lines, line)
		}
	}
	return v.Value.Set(strings.Join(lines, ","))
}
