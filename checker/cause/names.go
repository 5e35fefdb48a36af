package cause

// The names of causes. docs/causes.md has an example of each.
const (
	NeverCopied          = "never-copied"
	NeverFlushed         = "never-flushed"
	CutOff               = "cut-off"
	AllCopiesDestroyed   = "all-copies-destroyed"
	Overwritten          = "overwritten"
	RemovedByRetention   = "removed-by-retention"
	AnsweredBeforeStored = "answered-before-stored"
	SkippedByReader      = "skipped-by-reader"
	SentAgain            = "sent-again"
	FormerLeader         = "former-leader"
	BrokenRule           = "broken-rule"
	NotKnown             = "not-known"
)

// Meaning is the name of a cause, and what it means in one line.
type Meaning struct{ Name, Text string }

// Meanings returns all causes, in the order of docs/causes.md.
func Meanings() []Meaning {
	return []Meaning{
		{NeverCopied, "Only one node ever had the messages, and a fault destroyed its copy."},
		{NeverFlushed, "A node lost what it had not flushed, and the log went on without it."},
		{CutOff, "A node without the messages became leader while another still had them."},
		{AllCopiesDestroyed, "Several nodes had the messages, and faults destroyed every copy."},
		{Overwritten, "Other messages or a new topic took their place, without an election."},
		{RemovedByRetention, "The start of the log moved past messages that had to be kept."},
		{AnsweredBeforeStored, "A node acknowledged messages that were not in its log."},
		{SkippedByReader, "The log has the messages, but a reader or its group passed over them."},
		{SentAgain, "A producer repeated a send, and both tries were stored."},
		{FormerLeader, "A node answered a reader after another had taken over."},
		{BrokenRule, "A node broke a rule of replication, or panicked."},
		{NotKnown, "The records do not prove a cause. The sentence says what they show."},
	}
}
