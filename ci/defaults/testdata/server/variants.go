package main

import "flag"

// Correct behaviours. A run sets one flag of this file.
var (
	_ = flag.Bool("plain", false, "appends to its log, calls fsync, and exits after a disk error")

	encrypted     = flag.Bool("encrypted", false, "encrypts each record")
	preallocated  = flag.Bool("preallocated", false, "preallocates its log, and calls fdatasync")
	dsync         = flag.Bool("dsync", false, "opens its log with O_DSYNC, and never syncs an append")
	smallWrites   = flag.Bool("small-writes", false, "writes 16 bytes at a time")
	aligned       = flag.Bool("aligned", false, "pads each batch to whole pages")
	manifest      = flag.Bool("manifest", false, "commits a batch by replacing a file that has the log's length")
	lingers       = flag.Bool("lingers", false, "collects writes for 25 ms before each batch")
	repairsHeader = flag.Bool("repairs-header", false, "writes a header file at its first start, and again if that is incomplete")
	slowStart     = flag.Bool("slow-start", false, "takes 3 s to start")
	readOnly      = flag.Bool("read-only", false, "rejects writes after a disk error, until it is restarted")
	forwards      = flag.Bool("forwards", false, "a follower forwards requests to its leader")
	staysLeader   = flag.Bool("stays-leader", false, "an isolated leader does not step down, as in the Raft paper")
	exitsDeposed  = flag.Bool("exits-when-deposed", false, "a leader exits instead of stepping down")
)

// Correct behaviours of a queue, if its target file says so.
var (
	rejectsAtLimit  = flag.Bool("rejects-at-limit", false, "rejects a publish while 1,000 messages are waiting")
	unconfirmedAcks = flag.Bool("unconfirmed-acks", false, "does not respond to an ack, so a crash may undo it")
	displaces       = flag.Bool("displaces-consumer", false, "a new consumer disconnects the previous one")
	slowRedelivery  = flag.Bool("slow-redelivery", false, "requeues a delivery 15 s after its consumer has gone")
	finalFlush      = flag.Bool("flushes-at-shutdown", false, "like -no-flush, until it gets SIGTERM")
	lifo            = flag.Bool("lifo", false, "delivers the newest message first")
	requeuesAtTail  = flag.Bool("requeues-at-tail", false, "puts the deliveries of a consumer that has gone behind all others")
	silent          = flag.Bool("silent", false, "does not respond to a subscription")
)

// Bugs of a queue, which can also have those of syncs.
var (
	dropsAtLimit      = flag.Bool("drops-at-limit", false, "acknowledges and drops a publish while 1,000 messages are waiting")
	dropsOffline      = flag.Bool("drops-while-offline", false, "acknowledges and drops a publish after its last consumer has gone")
	removesOnDelivery = flag.Bool("removes-on-delivery", false, "keeps a delivery only in memory, and publishes it again after a disconnect")
	neverRequeues     = flag.Bool("never-requeues", false, "removes the deliveries of a consumer that has gone")
	truncatesLarge    = flag.Bool("truncates-large", false, "recovers only the first 4 KiB of a message")
	losesLarge        = flag.Bool("loses-large", false, "does not recover a message of 32 KiB or more")
	earlyConfirms     = flag.Bool("confirms-before-sync", false, "confirms a removal, and then syncs it")
	stallsDelivery    = flag.Bool("stalls-delivery", false, "delivers nothing for 30 s after its 50th delivery")
	holdsForDead      = flag.Bool("holds-for-dead-consumer", false, "has no prefetch, and keeps a delivery in flight after its consumer has gone")
	silentHang        = flag.Bool("silent-hangs", false, "like -silent, but delivers nothing after it has recovered 1,000 messages")
	silentLoss        = flag.Bool("silent-recovers-nothing", false, "like -silent, but recovers no message")

	recoversReversed = flag.Bool("recovers-reversed", false, "recovers its messages in reverse order")
	recoversShuffled = flag.Bool("recovers-shuffled", false, "like -rejects-at-limit, but recovers its messages in the order of a map")
	recoversTail     = flag.Bool("recovers-tail-first", false, "recovers its last 50 messages before the 50 that precede them")
)

// Bugs that one node can have.
var (
	noSync           = flag.Bool("no-sync", false, "never syncs an append")
	wrongFile        = flag.Bool("syncs-wrong-file", false, "syncs the directory instead of the log")
	noDirSync        = flag.Bool("no-directory-sync", false, "like -manifest, but does not sync the rename")
	noFlush          = flag.Bool("no-flush", false, "syncs the file without flushing its own buffer")
	rareSync         = flag.Bool("rate-limited-sync", false, "skips a sync within 100 ms of the previous one")
	ackBeforeSync    = flag.Bool("ack-before-sync", false, "acknowledges a batch, and then syncs it")
	lateGroupCommit  = flag.Bool("late-group-commit", false, "credits a sync with the writes that completed during it")
	ignoresSyncError = flag.Bool("ignores-failed-sync", false, "only logs a failed sync")
	retriesSync      = flag.Bool("retries-failed-sync", false, "like -aligned, but trusts the retry of a failed sync")
	trustsPageCache  = flag.Bool("trusts-page-cache", false, "syncs the records that it recovers without writing them again")
	segfaults        = flag.Bool("segfault-on-disk-error", false, "dies of SIGSEGV while it handles a disk error")

	startsEmpty  = flag.Bool("starts-empty", false, "truncates its log when it opens it")
	replaysTwice = flag.Bool("replays-twice", false, "applies the recovered entries, and again when they commit")
	dropsLast    = flag.Bool("drops-last-record", false, "takes the record that ends the file for a torn one")
	rejectsTorn  = flag.Bool("rejects-torn-tail", false, "like -aligned, but cannot start on a torn record")
	trustsHeader = flag.Bool("trusts-header", false, "like -repairs-header, but cannot start if that file is incomplete")
	skipsCAS     = flag.Bool("replay-skips-cas", false, "does not replay a compare-and-set")

	dirtyReads = flag.Bool("dirty-reads", false, "lets reads see a write before it commits")
	staleCache = flag.Bool("stale-cache", false, "a compare-and-set does not invalidate the read cache")
	casAlways  = flag.Bool("cas-always-swaps", false, "a compare-and-set checks only that the key exists")
	casRace    = flag.Bool("cas-race", false, "a compare-and-set ignores the writes that have yet to commit")
	deadlocks  = flag.Bool("deadlock", false, "locks its mutex twice at every hundredth entry")
)

// Bugs that need three nodes.
var (
	noMajority       = flag.Bool("ack-before-majority", false, "the leader commits what it has synced itself")
	leaderNoSync     = flag.Bool("leader-no-sync", false, "the leader does not sync an append")
	followerNoSync   = flag.Bool("follower-no-sync", false, "a follower does not sync an append")
	followerEarlyAck = flag.Bool("follower-ack-before-sync", false, "a follower reports what it received as synced")
	ackByIndex       = flag.Bool("ack-by-index", false, "acknowledges a write when any entry commits at its index")
	noLogMatching    = flag.Bool("no-log-matching", false, "a follower keeps entries that conflict with its leader's")

	votesForAny   = flag.Bool("votes-for-stale-log", false, "votes without comparing logs")
	forgetsTerm   = flag.Bool("forgets-term", false, "does not load its term and vote")
	panicsDeposed = flag.Bool("panics-when-deposed", false, "a leader panics instead of stepping down")

	localReads    = flag.Bool("deposed-leader-reads", false, "like -stays-leader, but reads without asking a majority")
	longLease     = flag.Bool("long-lease", false, "the leader reads under a lease of three election timeouts")
	followerReads = flag.Bool("follower-reads", false, "a follower serves reads from its own state")
	earlyReads    = flag.Bool("new-leader-reads", false, "a new leader serves reads before it commits an entry")
)
