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
	skippedAfterError
	droppedWithMalformed
	droppedUnderLoad
	droppedInput
	producerRetry
	redelivery
	repeatedOutput
	readUncommitted
	crashLoop
	overtaken
	noProgress
	retriedOutOfOrder
	processedOutOfOrder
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
	skippedAfterError: {"skipped-after-error", "Retry without a limit, exit without committing, or store the message in a " +
		"dead-letter topic (add that to --out). A framework's default error handler may skip a message after a few attempts."},
	droppedWithMalformed: {"dropped-with-malformed", "Handle a parse error for each message, and not for its whole batch."},
	droppedUnderLoad: {"dropped-under-load", "When a queue or batch is full, wait or pause the consumer. Check what happens " +
		"to the message that finds it full."},
	retriedOutOfOrder: {"retried-out-of-order", "Send no later output of a key until the failed one is stored. " +
		"For the producer's own retries, set enable.idempotence=true."},
	processedOutOfOrder: {"processed-out-of-order", "Process the messages of one key in one worker, one at a time. " +
		"Also check that --out-command prints the rows in the order in which they were written."},
	droppedInput: {"dropped-input", "Do not discard fetched messages after an error or a rebalance, unless you seek back to them. " +
		"If the service filters its input, choose a --message that always passes."},
	producerRetry: {"producer-retry", "Set enable.idempotence=true, and leave retries to the producer."},
	redelivery: {"redelivery", "Commit the offsets in the same transaction as the output, with the consumer's group metadata. " +
		"For a database, a unique key on the ID also works."},
	repeatedOutput:  {"repeated-output", "Retry only the outputs that failed, or write them in a transaction."},
	readUncommitted: {"read-uncommitted", "Set isolation.level=read_committed. If no producer of this topic uses transactions, add --skip aborted-input."},
	crashLoop:       {"crash-loop", "Handle redelivered messages, and the state that a crash leaves behind. The service's log has its error."},
	overtaken:       {"overtaken", "Retry a message that failed. Do not rely on a restart to deliver it again."},
	noProgress:      {"no-progress", "After an error, resume consuming or exit. If the service only backs off for longer, raise --patience."},
}
