package service

// cause is a recognized pattern of observations. If the messages of one anomaly have different
// causes, the lowest value is reported, because the others often follow from it.
type cause int

const (
	outputDisappeared cause = iota
	weakAcks
	ignoredSendError
	abortWithoutRewind
	commitOnShutdown
	commitBeforeOutput
	redeliveryIgnored
	offsetReset
	skippedOffset
	droppedInput
	producerRetry
	redelivery
	repeatedOutput
	readUncommitted
	crashLoop
	overtaken
	noProgress
)

// advice has the name and the remedy of each cause.
var advice = [...]struct{ name, remedy string }{
	outputDisappeared: {"output-disappeared", "Make the output durable before the commit, and keep it at a restart. " +
		"Also check that --out-command prints all output, and that your command does not start the database."},
	weakAcks: {"weak-acks", "Produce with acks=all."},
	ignoredSendError: {"ignored-send-error", "Check the result of every send. After a failure, retry it, write it to a " +
		"dead-letter topic (add that to --out), or exit without committing. If your code does that, suspect its client library."},
	abortWithoutRewind: {"abort-without-rewind", "Commit offsets only in the transaction, and seek back to the committed offsets after an abort."},
	commitOnShutdown:   {"commit-on-shutdown", "On SIGTERM, finish and flush all fetched messages before the last commit."},
	commitBeforeOutput: {"commit-before-output", "Commit after the output is acknowledged. With auto-commit or concurrent " +
		"workers, commit only up to the oldest unfinished message. If an outbox still has the message, raise --grace instead."},
	redeliveryIgnored: {"redelivery-ignored", "Mark a message as seen only together with its output, or after it."},
	offsetReset:       {"offset-reset", "Set auto.offset.reset=earliest (fromBeginning in kafkajs)."},
	skippedOffset:     {"skipped-offset", "Resume at the first message without output. Check each seek, and each offset that you compute."},
	droppedInput: {"dropped-input", "Do not discard fetched messages after an error or a rebalance, unless you seek back to them. " +
		"If the service filters its input, choose a --message that always passes."},
	producerRetry: {"producer-retry", "Set enable.idempotence=true, and leave retries to the producer."},
	redelivery: {"redelivery", "Commit the offsets in the same transaction as the output, with the consumer's group metadata. " +
		"For a database, a unique key on the ID also works."},
	repeatedOutput:  {"repeated-output", "Retry only the outputs that failed, or write them in a transaction."},
	readUncommitted: {"read-uncommitted", "Set isolation.level=read_committed. If no producer of this topic uses transactions, add --skip aborted-input."},
	crashLoop:       {"crash-loop", "Handle redelivered messages, and the state that a crash leaves behind. The service's log has its error."},
	overtaken: {"overtaken", "Retry a message that failed. If the service stores its own offsets, the message is " +
		"probably lost: store them only together with the output, or after it."},
	noProgress: {"no-progress", "After an error, resume consuming or exit. If the service only backs off for longer, raise --patience."},
}
