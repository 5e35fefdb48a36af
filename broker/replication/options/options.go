// Package options parses a replication mode's options from the names and values that the operator
// supplies. A table describes each option and its allowed values. Each mode is responsible for
// checking that its own options are consistent with each other.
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
	Vendor  string // the default with preset=vendor, if it differs
	Single  string // the default without a follower, if it differs; see ForReplicas
	Allowed string // the allowed values or range, as text
	Doc     string
}

// Reader parses option values by name, and remembers the first error. Create one with Read.
type Reader struct {
	table    []Option
	explicit map[string]string
	parsed   map[string]string
	err      error
}

// Read returns a Reader for the explicitly set values. All other options take their defaults under
// the preset. A name that is not in the table is an error.
func Read(table []Option, explicit map[string]string) *Reader {
	r := &Reader{table: table, explicit: explicit, parsed: make(map[string]string)}
	for _, name := range slices.Sorted(maps.Keys(explicit)) {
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

// Values returns the options parsed so far, including defaults, in the form that Read accepts.
func (r *Reader) Values() map[string]string { return r.parsed }

// Refuse records a validation error, unless one is already recorded.
func (r *Reader) Refuse(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf(format, args...)
	}
}

// Given returns an option's value, and whether the operator set it explicitly.
func (r *Reader) Given(name string) (value string, ok bool) {
	value, ok = r.explicit[name]
	return value, ok
}

func (r *Reader) value(name string) (string, Option) {
	o, _ := r.find(name) // a name that is not in the table has an empty value
	if v, ok := r.explicit[name]; ok {
		return v, o
	}
	return o.defaultUnder(r.explicit[Preset]), o
}

// Number parses an integer option between low and high, inclusive.
func (r *Reader) Number(name string, low, high int) int {
	value, o := r.value(name)
	n, err := strconv.Atoi(value)
	if err != nil || n < low || n > high {
		r.Refuse("bad option %s=%q (want %s)", name, value, o.Allowed)
		return low
	}
	r.parsed[name] = strconv.Itoa(n)
	return n
}

// Millis parses a duration option in milliseconds between low and high, inclusive.
func (r *Reader) Millis(name string, low, high int) time.Duration {
	return time.Duration(r.Number(name, low, high)) * time.Millisecond
}

// OneOf parses an enumerated option, and returns the index of its value in choices.
func (r *Reader) OneOf(name string, choices ...string) int {
	value, o := r.value(name)
	i := slices.Index(choices, value)
	if i < 0 {
		r.Refuse("bad option %s=%q (want %s)", name, value, o.Allowed)
		return 0
	}
	r.parsed[name] = value
	return i
}

// Bool parses a boolean option.
func (r *Reader) Bool(name string) bool { return r.OneOf(name, "false", "true") == 1 }
