package contract

// Exemption says why one anomaly is allowed. The zero value means that it is not.
type Exemption struct {
	Reason string `json:"reason"`          // the same in every run: it names no nodes or times
	Rows   string `json:"rows,omitempty"`  // IDs of its test cases in the verification matrix
	Scope  string `json:"scope,omitempty"` // the groups, nodes and times that it covers in this run

	Name   string `json:"name,omitempty"`   // such as "kafka/unclean-election"; may be empty
	Source string `json:"source,omitempty"` // the document or code that justifies it
}

// String returns "reason (rows) [scope]", without the parts that are empty.
func (e Exemption) String() string {
	s := e.Reason
	if e.Rows != "" {
		s += " (" + e.Rows + ")"
	}
	if e.Scope != "" {
		s += " [" + e.Scope + "]"
	}
	return s
}
