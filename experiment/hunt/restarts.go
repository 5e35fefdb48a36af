// Writes the section of a report about the data directories that its run saved.

package hunt

import (
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/report"
)

// describeRestarts takes the run's directory relative to the report.
func describeRestarts(res *experiment.Result, f *failure, runDir string) string {
	var m markdown
	_, shown := f.asReported(res)
	for _, v := range report.RestartViews(shown.incident, runDir) {
		m.linef("\n## %s", v.Title)
		if len(v.Files) > 0 {
			m.linef("\nThese files lost data:")
			m.codeBlock(v.Files...)
		}
		if v.Saved != "" {
			m.linef("\n%s", v.Saved)
		}
		if v.Command != "" {
			m.codeBlock("# in the directory of this report", v.Command)
		}
	}
	return m.String()
}
