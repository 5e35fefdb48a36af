package dledger

import (
	"fmt"
	"time"

	"github.com/assay-project/assay/broker/consensus"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/options"
)

// Read is the read consistency mode: how a leader confirms its leadership before it serves a
// consumer.
type Read uint8

// The values of Read.
const (
	ReadQuorum Read = iota // confirm leadership with a majority, like Raft's ReadIndex
	ReadLease              // rely on the leader lease while it is valid
	ReadLocal              // no check; a deposed leader serves stale reads until it sees a higher term
)

// Options are the parsed options of the mode.
type Options struct {
	Values    map[string]string // all effective options, as text for ParseOptions
	Log       options.Log
	Unflushed bool          // flush=async: unflushed entries count toward the quorum
	Flush     time.Duration // interval between background flushes
	Read      Read
	Heartbeat time.Duration // how long a follower waits for its leader
	Election  time.Duration // how long a candidate waits for votes
	Lease     time.Duration // how long a leader stays leader without contact with a majority
	Commit    time.Duration // interval at which an idle leader sends its commit index
}

// OptionTable lists the mode's broker options. It omits client options.
func OptionTable() []options.Option {
	flushInterval := options.FlushInterval()
	flushInterval.Vendor = "10" // DLedgerConfig.flushFileInterval
	return append(options.LogTable(), []options.Option{
		{Name: "commit.ms", Default: "20", Allowed: "1 to 10000", Doc: "on an idle log, followers learn of a commit after " +
			"one to two times this interval"},
		{Name: "election.ms", Default: "400", Allowed: "10 to 60000", Doc: "a candidate waits for votes for one to two " +
			"times this timeout; at least heartbeat.ms"},
		{Name: "flush", Default: "sync", Vendor: "async", Allowed: "sync or async", Doc: "sync: replicas flush before they acknowledge; " +
			"async: they flush every flush.interval.ms (as in DLedger); votes are always flushed"},
		flushInterval,
		{Name: "heartbeat.ms", Default: "400", Allowed: "10 to 60000", Doc: "a follower starts an election after one to " +
			"two times this timeout without contact from the leader"},
		{Name: "lease.ms", Default: "300", Allowed: "10 to 60000", Doc: "a leader steps down after this long without " +
			"contact from a majority; at most heartbeat.ms"},
		{Name: "read", Default: "quorum", Allowed: "quorum, lease or local", Doc: "how a leader confirms its leadership " +
			"before a read; quorum: it contacts a majority; lease: it relies on its lease; local: it does not"},
	}...)
}

// ParseOptions parses and validates options as given to `assay run --set`. An error names the
// unknown or invalid option and the allowed values.
func ParseOptions(m map[string]string) (Options, error) {
	p := options.Read(OptionTable(), m)
	o := Options{
		Log:       p.Log(),
		Unflushed: p.OneOf("flush", "sync", "async") == 1,
		Flush:     p.FlushInterval(),
		Read:      Read(p.OneOf("read", "quorum", "lease", "local")),
		Heartbeat: p.Millis("heartbeat.ms", 10, 60000),
		Election:  p.Millis("election.ms", 10, 60000),
		Lease:     p.Millis("lease.ms", 10, 60000),
		Commit:    p.Millis("commit.ms", 1, 10000),
		Values:    p.Values(),
	}
	if o.Election < o.Heartbeat {
		p.Refuse("bad option election.ms=%d (want at least heartbeat.ms=%d)",
			o.Election.Milliseconds(), o.Heartbeat.Milliseconds())
	}
	if o.Lease > o.Heartbeat {
		p.Refuse("bad option lease.ms=%d (want at most heartbeat.ms=%d)", o.Lease.Milliseconds(), o.Heartbeat.Milliseconds())
	}
	return o, p.Err()
}

// Suit validates the cluster's node list against the options.
func (o Options) Suit(nodes []replication.Member) error {
	if len(nodes) > consensus.MostMembers {
		return fmt.Errorf("%d nodes are too many for dledger mode (want at most %d)", len(nodes), consensus.MostMembers)
	}
	_, err := o.Log.Sizes(nodes)
	return err
}
