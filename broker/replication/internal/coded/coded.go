// Package coded creates errors that carry a Kafka error code and a human-readable message.
package coded

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// failure is an error with a Kafka code. The client gets its text unchanged.
type failure struct {
	code *kerr.Error
	text string
}

func (e *failure) Error() string { return e.text }
func (e *failure) Unwrap() error { return e.code }

// Errorf returns an error that matches code. Its text replaces the text of the code.
func Errorf(code *kerr.Error, format string, args ...any) error {
	return &failure{code: code, text: fmt.Sprintf(format, args...)}
}

// TimedOut returns an error for an operation whose result is unknown.
func TimedOut(reason string) error { return Errorf(kerr.RequestTimedOut, "%s", reason) }
