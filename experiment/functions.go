package experiment

import "github.com/assay-project/assay/harness"

// Functions returns the names of the operations that the spec's workload asks of a client. Nothing is
// started or written.
func (r Resolved) Functions() ([]string, error) {
	p, err := r.Prepare()
	if err != nil {
		return nil, err
	}
	return mapSlice(p.workload.Functions(), func(f harness.Function) string { return f.Name }), nil
}
