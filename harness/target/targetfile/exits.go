package targetfile

import (
	"slices"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// failStop has the situations in which a file's nodes exit by design.
type failStop []histories.Situation

var _ harness.FailStop = failStop{}

// ExitsWhen implements harness.FailStop.
func (f failStop) ExitsWhen() []histories.Situation { return f }

// readExits validates the key exits.
func (d *definition) readExits() error {
	if d.Exits.IsZero() {
		return nil
	}
	list, err := joinList(&d.Exits)
	if err != nil {
		return err
	}
	known := []string{string(histories.Isolated), string(histories.Deposed)}
	for name := range strings.FieldsSeq(strings.ReplaceAll(list.text, ",", " ")) {
		if !slices.Contains(known, name) {
			return (&scalar{name, list.line}).unknownValueError("exit situation", known)
		}
		d.exits = append(d.exits, histories.Situation(name))
	}
	return nil
}
