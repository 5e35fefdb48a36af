package cli

import (
	"errors"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
)

// encodingValue is the value of a flag that names a text encoding.
type encodingValue struct{ encoding *encoding.Encoding }

func (v encodingValue) String() string { return "" }
func (v encodingValue) Type() string   { return "string" }

func (v encodingValue) Set(name string) (err error) {
	if *v.encoding, err = htmlindex.Get(name); err != nil {
		return errors.New("unknown encoding (want a name such as utf-8, utf-16le, windows-1252, gbk or shift_jis)")
	}
	return nil
}
