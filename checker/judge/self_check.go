package judge

// This file checks a VALID verdict against the facts that it implies. A contradiction means that a
// checker or the judge has a bug, so the verdict becomes UNKNOWN.

import (
	"fmt"

	"github.com/assay-project/assay/checker"
	logs "github.com/assay-project/assay/checker/internal/evidence"
)

// contradictionsOfValid returns the reasons why the run cannot be valid.
func (j *Judgement) contradictionsOfValid() (reasons []string) {
	for i := range j.Report.Results {
		if n := &j.Report.Results[i]; n.Result.Verdict != checker.Valid {
			reasons = append(reasons, "no anomaly was reported, but the "+n.Name+" checker did not pass")
		}
	}
	if l := j.stateLinearizability(); l.Guaranteed && l.Result == checker.NotLinearizable {
		reasons = append(reasons, "no anomaly was reported, but the history lacks the linearizability that was guaranteed")
	}
	if o := logs.FindOverwrite(j.facts.run.Whole()); o != nil {
		reasons = append(reasons, fmt.Sprintf(
			"no anomaly was reported, but op %d acknowledged value %d at offset %d of partition %d, and op %d has value %d there",
			o.Acked.Op, o.Acked.Value, o.Offset, o.Part, o.Other.Op, o.Other.Value))
	}
	return reasons
}
