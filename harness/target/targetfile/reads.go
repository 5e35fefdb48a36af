package targetfile

import (
	"fmt"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
)

// The values of the reads key, which says what reads promise. The guarantee is about writes.
const (
	optReads = "reads"

	readsLinearizable = "linearizable"
	readsAfterRestart = "uncommitted-after-restart"
	readsSequential   = "sequential"
	readsStale        = "stale"
)

// statesReads reports whether the reads option exists. Without the key, a built-in protocol decides what reads
// promise, and an option of that name is the file's own.
func (d *definition) statesReads() bool { return d.Reads.text != "" || d.protocol.Custom }

// readsOption returns the option that overrides the reads key. A user's own protocol may also set it under options.
func (d *definition) readsOption() (harness.Option, error) {
	o := harness.Option{
		Name: optReads, Default: readsLinearizable, Doc: "what a read promises",
		Values: []string{readsLinearizable, readsAfterRestart, readsSequential, readsStale},
	}
	given := d.Reads
	if option, isOption := d.Options[optReads]; isOption {
		if given.text != "" {
			return o, option.errorf("%s is already set on line %d", optReads, given.line)
		}
		given = option
	}
	if given.text != "" {
		o.Default = given.text
	}
	return o, given.checkOptional(optReads, o.Values...)
}

// stateReads applies the value of the reads option to the protocol's own guarantee.
func (d *definition) stateReads(p *contract.Promise, reads string) error {
	isLinearizable := p.LinearReads != nil && p.LinearReads(contract.Facts{})
	switch reads {
	case readsLinearizable:
		if !isLinearizable {
			return fmt.Errorf("%s: the %s client's reads may be stale (want another value, or none)", optReads, d.Protocol.text)
		}
	case readsAfterRestart:
		p.Permitted = contract.All(p.Permitted, contract.UncommittedAfterRestart)
	case readsSequential, readsStale:
		p.LinearReads = func(contract.Facts) bool { return false }
		p.SequentialReads, p.StableLeaderReads = reads == readsSequential, false
	}
	return nil
}
