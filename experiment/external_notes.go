// Notes about the limits of a verdict on an existing cluster.

package experiment

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// warnAboutRejectedCodecs explains the sends that failed because the brokers lack a compression
// codec.
func (r *Result) warnAboutRejectedCodecs(m *harness.Manifest) {
	if m.Options["vary"] != "true" {
		return
	}
	codes := []histories.Code{"UNSUPPORTED_FOR_MESSAGE_FORMAT", "UNSUPPORTED_COMPRESSION_TYPE"}
	for invocation, done := range r.run.Walk() {
		if invocation.F == histories.Send && done != nil && slices.Contains(codes, done.Code) {
			r.Warnings = append(r.Warnings, "the brokers rejected the format of some batches, so not all compression codecs "+
				"were tested; --set vary=false sends only uncompressed records")
			return
		}
	}
}

// withholdGuessedRisks replaces the list of failures that can lose data with a note, if it follows
// from a worst-case assumption instead of a known value or the vendor's default.
func (c Catalog) withholdGuessedRisks(r *Result, m *harness.Manifest) {
	var assumed []string
	for _, s := range r.Summary.Settings {
		if s.Source == histories.SourceAssumed {
			assumed = append(assumed, s.Name)
		}
	}
	if len(assumed) == 0 {
		return
	}
	guessed := func(o harness.Option) bool {
		return slices.Contains(assumed, o.Name) && m.Options[o.Name] != cmp.Or(o.VendorDefault, o.Default)
	}
	if t, err := c.TargetOf(recordedTarget(m)); err == nil && slices.ContainsFunc(t.Options, guessed) {
		r.Summary.NotPromised = nil
		r.Warnings = append(r.Warnings, "it is unknown which failures can lose data, because the cluster did not report "+
			text.And(assumed))
	}
}
