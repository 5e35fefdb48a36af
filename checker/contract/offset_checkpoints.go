package contract

import "time"

// OffsetCheckpoints describes a coordinator that keeps committed offsets in memory, accepts commits
// from any member, and periodically writes the offsets to a file and copies them to its followers.
// The durations are upper bounds while no fault is active.
type OffsetCheckpoints struct {
	Flush       time.Duration // from a commit until it is in the coordinator's file
	Replication time.Duration // from a commit until it is in the followers' files
	// Warmup is how long after a start or a fault these periodic tasks may not yet work.
	Warmup time.Duration
	// File is part of the file's path. A power loss that changed no such file is only a crash.
	File string
	// Assumed means that the durations are guesses, so exceeding them makes the verdict unknown.
	Assumed bool
}
