package checker

// Kinds of the anomalies of a system whose compare-and-set provably compares wrongly.
const (
	// FalseMismatch means that a compare-and-set failed although the register had the expected value.
	FalseMismatch Kind = "false-mismatch"
	// FalseMatch means that a compare-and-set succeeded although the register had another value.
	FalseMatch Kind = "false-match"
)
