package harness

// Limited is a cluster whose servers report which parts of their protocol they support.
type Limited interface {
	// Limits returns what the servers do not support. It may be called once the cluster has started.
	Limits() []Limit
}

// Limit rules out a workload, or some values of an option.
type Limit struct {
	Reason    string   // names what the servers lack
	Workloads []string // the affected workloads; nil: all
	// Option is the name of an option. If it is empty, the workloads cannot run at all.
	Option   string
	Values   []string // the values that are ruled out; nil: all except Fallback
	Fallback string   // replaces a value that the user did not choose
	// Uncertain means that the values may work, so the user may still choose them.
	Uncertain bool
}
