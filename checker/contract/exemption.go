package contract

// Exemption says why one anomaly is allowed. The zero value means that it is not.
type Exemption struct {
	Reason string `json:"reason"`          // the same in every run: it names no nodes or times
	Rows   string `json:"rows,omitempty"`  // the rows of the verification matrix that test it
	Scope  string `json:"scope,omitempty"` // the groups, nodes and times that it covers in this run

	Name   string `json:"name,omitempty"`   // see Permit.Name
	Source string `json:"source,omitempty"` // see Permit.Source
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
