// Package usertemplate expands the Go templates that users supply, within limits on size and time.
// Pass no user's text to text/template directly: it has no limits, and cannot be interrupted.
//
// The step limit stops a long expansion at the same point on every machine (steps.go). The time
// limit covers the work that steps do not measure, such as parsing and comparing long strings.
//
// The templates of one [Expander] may together use at most:
//
//   - 1 MiB of template text, and 1 MiB of output;
//   - 16 MiB for the strings that print, printf, println, html, js and urlquery compute, whether
//     printed or not (a call is rejected if its arguments and widths could exceed that);
//   - 1,000,000 steps, which are actions, loop iterations and other blocks entered;
//   - 500 levels of nested blocks and template calls;
//   - 3 seconds.
package usertemplate

import (
	"errors"
	"fmt"
	"strings"
	"text/template"
	"time"
)

// The limits apply to all templates of an Expander together. The package comment lists them.
const (
	maxSourceBytes = 1 << 20
	maxOutputBytes = 1 << 20
	maxValueBytes  = 16 << 20 // the results of printf and similar functions, printed or not
	maxSteps       = 1_000_000
	maxDepth       = 500 // blocks and template calls
	maxTime        = 3 * time.Second
)

// ErrLimit is returned when an expansion exceeds a limit. The error that wraps it names the limit.
var ErrLimit = errors.New("the expansion exceeds the limit")

// limitError names an exceeded limit.
type limitError struct{ limit string }

func (e *limitError) Error() string { return ErrLimit.Error() + " of " + e.limit }
func (e *limitError) Unwrap() error { return ErrLimit }

func exceeded(format string, args ...any) error { return &limitError{fmt.Sprintf(format, args...)} }

// usage is the part of each limit that has been used.
type usage struct {
	sourceBytes, outputBytes, valueBytes, steps int
}

// Expander expands a set of templates that share the limits, so that many templates cannot add up
// to more than one. The zero value is ready for use. It is not safe for concurrent use.
type Expander struct {
	// Funcs adds to the built-in functions, or replaces them. Their results do not count towards
	// the limits, so they must not build a longer string from their arguments.
	Funcs template.FuncMap

	used    usage
	elapsed time.Duration
}

// Expand parses and executes a template. A missing key is an error, so that a typo cannot silently
// leave a value empty. Errors have the form of text/template's: "template: NAME:LINE: ...".
//
// After a timeout, the template may still read data until its next step.
func (e *Expander) Expand(name, source string, data any) (string, error) {
	x := &expansion{usage: e.used, name: name, source: source, funcs: e.Funcs}
	done, began := make(chan error, 1), time.Now()
	go func() { done <- x.run(data) }()
	select {
	case err := <-done:
		e.used = x.usage
		e.elapsed += time.Since(began)
		if err != nil {
			return "", err
		}
		return x.output.String(), nil
	case <-time.After(maxTime - e.elapsed):
		x.abandoned.Store(true)
		e.elapsed = maxTime
		return "", x.errorAt(0, exceeded("%d seconds", maxTime/time.Second))
	}
}

// errorAt adds the template's name, and the line of a byte position.
func (x *expansion) errorAt(pos int, err error) error {
	return fmt.Errorf("template: %s:%d: %w", x.name, 1+strings.Count(x.source[:pos], "\n"), err)
}
