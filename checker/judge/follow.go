package judge

import "github.com/assay-project/assay/checker"

// message is one message of a partition.
type message struct {
	part  int32
	value int64
}

// follow finds the classes that only repeat what a more serious one says. One message with a wrong
// offset is lost, stale and out of order as well, and a reader wants to know where to begin.
func (j *Judgement) follow() {
	if len(j.Anomalies) < 2 {
		return
	}
	named := make(map[message][]checker.Class) // by whom, each class once
	for a := range j.Report.All() {
		for _, v := range a.Values {
			m := message{a.Part, v}
			if by := named[m]; len(by) == 0 || by[len(by)-1] != a.Class { // those of a class come together
				named[m] = append(by, a.Class)
			}
		}
	}
	total, shared := make(map[checker.Class]int), make(map[[2]checker.Class]int)
	for a := range j.Report.All() {
		total[a.Class]++
		seen := make(map[checker.Class]bool)
		for _, v := range a.Values {
			for _, c := range named[message{a.Part, v}] {
				if c.Weight() < a.Class.Weight() && !seen[c] {
					seen[c] = true
					shared[[2]checker.Class{a.Class, c}]++
				}
			}
		}
	}
	for i := range j.Anomalies {
		s := &j.Anomalies[i]
		for k := range j.Anomalies { // the most serious one that names all
			if c := j.Anomalies[k].Class; shared[[2]checker.Class{s.Class, c}] == total[s.Class] && (s.Follows == "" || c.Weight() < s.Follows.Weight()) {
				s.Follows = c
			}
		}
	}
}
