package checker

import "slices"

// traits is a set of properties of an anomaly class.
type traits uint8

const (
	loss            traits = 1 << iota // the log had a record, and no longer has it
	missing                            // some replica or consumer lacks messages
	liveness                           // an operation did not succeed in time
	nonlinearizable                    // no linearization explains the history
)

type classRow struct {
	class  Class
	traits traits
}

// classTable lists the classes in the order in which reports show them: first missing data, then
// duplicated, phantom or misplaced data, and then anomalies that are usually consequences of those.
var classTable = [...]classRow{
	{LostWrite, loss | missing | nonlinearizable},
	{LostTransaction, missing}, {TornTransaction, missing}, {SkippedMessage, 0}, {HangingTransaction, 0},
	{Unseen, missing}, {WeakAckLie, missing}, {EarlyAck, 0},
	{Stall, liveness}, {StuckGroup, liveness},
	{Duplicate, 0}, {DuplicateProcessing, 0}, {Phantom, 0}, {AbortedRead, 0}, {PrecommittedRead, 0},
	{FencedCommit, 0}, {UncommittedRead, 0}, {InconsistentOffsets, 0}, {NonmonotonicSend, 0}, {NonmonotonicKey, 0},
	{StaleRead, nonlinearizable},
	{NonmonotonicPoll, 0}, {PollSkip, 0}, {WrongListOffset, 0},
	{TwoOwners, 0}, {StaleCommit, 0}, {PhantomOffset, 0}, {OffsetRegress, 0}, {Reprocessed, 0},
	{RolledBackRead, loss | missing},
	{ReplicaDivergence, 0}, {Nonlinearizable, nonlinearizable}, {Invariant, 0}, {G1c, 0}, {G0, 0},
}

// Classes returns the names of all classes that assay's own checkers find, in the order of reports.
func Classes() []string {
	all := make([]string, len(classTable))
	for i, row := range classTable {
		all[i] = string(row.class)
	}
	return all
}

// Weight returns the rank of a class in reports, from 0. Unknown classes come last.
func (c Class) Weight() int {
	if i := slices.IndexFunc(classTable[:], func(row classRow) bool { return row.class == c }); i >= 0 {
		return i
	}
	return len(classTable)
}

func (c Class) has(t traits) bool {
	i := c.Weight()
	return i < len(classTable) && classTable[i].traits&t != 0
}

// IsLoss reports whether the class means that an acknowledged or read record is no longer in the log.
func (c Class) IsLoss() bool { return c.has(loss) }

// LacksMessages reports whether the class means that a replica or consumer lacks messages, lost or not.
func (c Class) LacksMessages() bool { return c.has(missing) }

// IsLiveness reports whether the class is about unavailability, and not about data.
func (c Class) IsLiveness() bool { return c.has(liveness) }

// BreaksLinearizability reports whether no history with an anomaly of the class is linearizable.
func (c Class) BreaksLinearizability() bool { return c.has(nonlinearizable) }
