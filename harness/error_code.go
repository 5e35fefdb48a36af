package harness

import (
	"cmp"
	"errors"

	"github.com/assay-project/assay/histories"
)

// WithCode attaches a code to an error of Client.Invoke. The history records it as Op.Code. The
// message and the completion type stay the same. WithCode returns nil if err is nil.
func WithCode(err error, code histories.Code) error {
	if err == nil {
		return nil
	}
	return &codedError{err, code}
}

// CodeOf returns the code that the history records for an error of Client.Invoke, or "" for nil.
// ErrContradiction takes precedence, followed by the outermost error that comes from WithCode or
// has a method ErrorCode() histories.Code. Otherwise the code is inferred from the error message,
// as it is for histories without codes.
func CodeOf(err error) histories.Code {
	if err == nil {
		return ""
	}
	if errors.Is(err, ErrContradiction) {
		return histories.CodeContradiction
	}
	if coded, ok := errors.AsType[coder](err); ok {
		return cmp.Or(coded.ErrorCode(), histories.CodeOther)
	}
	return cmp.Or(histories.InferCode(err.Error()), histories.CodeOther)
}

type coder interface {
	error
	ErrorCode() histories.Code
}

type codedError struct {
	error
	code histories.Code
}

// ErrorCode implements coder.
func (e *codedError) ErrorCode() histories.Code { return e.code }

// Unwrap returns the error without its code.
func (e *codedError) Unwrap() error { return e.error }
