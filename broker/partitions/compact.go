package partitions

import "strings"

// Policy is the name of a topic's setting that says how old records go: compact, delete or both.
const Policy = "cleanup.policy"

// Compacts reports whether a topic with this Policy keeps only the last record of each key.
func Compacts(policy string) bool { return strings.Contains(policy, "compact") }

// Deletes reports whether records of a topic with this Policy may go for their age or size, or at a
// client's request.
func Deletes(policy string) bool { return policy == "" || strings.Contains(policy, "delete") }
