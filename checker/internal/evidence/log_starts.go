package evidence

import (
	"sort"

	"github.com/assay-project/assay/checker/recorded"
)

// LogStarts lists the reads of a partition that reported a new highest log start offset, in order of
// completion.
type LogStarts []*recorded.Read

// LogStartsOf returns the log start offsets at which the consumers of a partition had to resume.
func LogStartsOf(run *recorded.Run, p *recorded.Part) (rising LogStarts) {
	highest := int64(0)
	for _, i := range p.Reads {
		if r := &run.Reads[i]; r.Start > highest {
			rising, highest = append(rising, r), r.Start
		}
	}
	return rising
}

// Before returns the highest log start offset that a read had reported before a history index. A
// consumer had no reason to skip a message at or above it.
func (l LogStarts) Before(index int64) int64 {
	n := sort.Search(len(l), func(i int) bool { return l[i].Done >= index })
	if n == 0 {
		return 0
	}
	return l[n-1].Start
}
