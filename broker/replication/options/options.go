// Package options reads the options of a mode: names and values, as an operator writes them. A
// table describes each option and its allowed values. The package does not check that options fit
// together.
package options

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Option describes one option to the user.
type Option struct {
	Name    string
	Default string
	Allowed string // the allowed values or range, as text
	Doc     string
}

// Reader reads values by name, and keeps the first error. Read makes it.
type Reader struct {
	table []Option
	given map[string]string
	read  map[string]string
	err   error
}

// Read returns a reader of the given values. Other options have their defaults. A name that is not
// in the table is an error.
func Read(table []Option, given map[string]string) *Reader {
	r := &Reader{table: table, given: given, read: make(map[string]string)}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if _, ok := r.find(name); !ok {
			names := make([]string, len(table))
			for i, o := range table {
				names[i] = o.Name
			}
			r.Refuse("unknown option %q (want one of %s)", name, strings.Join(names, ", "))
		}
	}
	return r
}

func (r *Reader) find(name string) (Option, bool) {
	i := slices.IndexFunc(r.table, func(o Option) bool { return o.Name == name })
	if i < 0 {
		return Option{}, false
	}
	return r.table[i], true
}

// Err returns the first error. It names the option and the allowed values.
func (r *Reader) Err() error { return r.err }

// Values returns the options that were read, with their defaults, as text for Read.
func (r *Reader) Values() map[string]string { return r.read }

// Refuse records an error, unless there is one already.
func (r *Reader) Refuse(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf(format, args...)
	}
}

// Given returns a value, if the operator has set it.
func (r *Reader) Given(name string) (value string, ok bool) {
	value, ok = r.given[name]
	return value, ok
}

func (r *Reader) value(name string) (string, Option) {
	o, _ := r.find(name) // a name that is not in the table has an empty value
	if v, ok := r.given[name]; ok {
		return v, o
	}
	return o.Default, o
}

// Number reads a whole number from low to high.
func (r *Reader) Number(name string, low, high int) int {
	value, o := r.value(name)
	n, err := strconv.Atoi(value)
	if err != nil || n < low || n > high {
		r.Refuse("bad option %s=%q (want %s)", name, value, o.Allowed)
		return low
	}
	r.read[name] = strconv.Itoa(n)
	return n
}

// Millis reads a time in milliseconds, from low to high.
func (r *Reader) Millis(name string, low, high int) time.Duration {
	return time.Duration(r.Number(name, low, high)) * time.Millisecond
}

// OneOf reads one of several words, and returns its index.
func (r *Reader) OneOf(name string, words ...string) int {
	value, o := r.value(name)
	i := slices.Index(words, value)
	if i < 0 {
		r.Refuse("bad option %s=%q (want %s)", name, value, o.Allowed)
		return 0
	}
	r.read[name] = value
	return i
}

// Bool reads true or false.
func (r *Reader) Bool(name string) bool { return r.OneOf(name, "false", "true") == 1 }
