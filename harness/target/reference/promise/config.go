package promise

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Values of Config fields, as spelled on the command line.
const (
	MasterSlave = "master-slave"

	// Async and Sync are values of Config.Replication and Config.Flush. Leader applies only to
	// Flush.
	Async  = "async"
	Sync   = "sync"
	Leader = "leader"

	// Values of Config.OnTimeout. When followers do not confirm in time, the leader reports the
	// write as appended but under-replicated (Weak), rejects further writes (Refuse), or
	// acknowledges without them (Degrade).
	Weak    = "weak"
	Refuse  = "refuse"
	Degrade = "degrade"

	// Values of Config.Visible.
	Replicated = "replicated"
	Appended   = "appended"

	acksLadder = "ladder"
)

// Config holds the settings that the guarantees depend on.
type Config struct {
	Mode        string
	Nodes       int           // size of one replication group
	Groups      int           // replication groups; partition p lives in group p mod Groups
	Replication string        // Async, Sync
	Copies      int           // with Sync, the replicas that an acknowledgement needs, including the leader
	Timeout     time.Duration // with Sync, how long a leader waits for its followers
	OnTimeout   string        // with Sync, when followers do not confirm in time: Weak, Refuse, Degrade
	Flush       string        // the replicas that flush before they acknowledge: Sync (all), Leader or Async (none)
	FlushGap    time.Duration // interval between background flushes; unused in isr mode
	Read        string        // read consistency in dledger mode: Quorum, Lease, Local
	Visible     string        // consumers read up to the high watermark (Replicated) or the leader's log end (Appended)
	Acks        string        // "all", "1", "0"
	Ladder      bool          // with Acks=all, some producers use acks=1 and some acks=0
	Idempotence bool
	Retries     int  // the producer's retry limit
	Resends     bool // some idempotent producers resend a batch after a lost response
	Blind       bool // non-idempotent producers resend too
	// SendTimeout is the shortest time for which a producer waits for replication. Zero means
	// longer than Timeout.
	SendTimeout time.Duration
	// Heartbeat is how long nodes in dledger mode reject vote requests after they hear from their
	// leader.
	Heartbeat time.Duration
	Election  time.Duration // election timeout in dledger mode, randomized up to twice this value
	Session   time.Duration // broker.session.timeout.ms in isr mode
	Lag       time.Duration // replica.lag.time.max.ms in isr mode
	// MinISR is min.insync.replicas in isr mode.
	MinISR      int
	Controllers int // dedicated controllers, listed after the other nodes
	// Unclean is unclean.leader.election.enable.
	Unclean  bool
	Eligible bool // eligible.leader.replicas.enable
	Alone    bool // an election shrinks the ISR to the new leader (failover=controller)
	Balance  bool // auto.leader.rebalance.enable
	// Answers means that followers in isr mode serve consumer fetches (replica.selector.class),
	// even from a consumer that still believes them to be the leader.
	Answers bool
	// FollowerReads means that the workload's consumers poll followers instead of the leader.
	FollowerReads bool
	// RetentionBytes and Retention are the minimum size and age of the log that a group retains.
	// Negative values mean no limit.
	RetentionBytes int
	Retention      time.Duration
	Compacts       bool // cleanup.policy includes compact
	// OffsetMinutes is offsets.retention.minutes: how long an empty consumer group's offsets are
	// kept. Zero means longer than any run.
	OffsetMinutes int
	// Side configures the storage of consumer offsets outside the replicated log.
	Side Side
}

// Default returns the configuration that Parse starts from. A run records every option, so these
// values apply only to options that an older manifest lacks. They are not the broker's defaults.
func Default(mode string, nodes int) Config {
	c := Config{
		Mode: mode, Nodes: nodes, Groups: 1, Replication: Async, Copies: 2,
		Flush: Async, Timeout: 3 * time.Second, OnTimeout: Weak,
		Visible: Replicated, Acks: "all", Idempotence: true, RetentionBytes: -1, Retention: -time.Millisecond,
	}
	if mode == ISR {
		c.MinISR, c.Balance, c.Session, c.Lag = 1, true, 2*time.Second, 3*time.Second
	}
	if mode == DLedger {
		c.Flush, c.Read, c.Heartbeat, c.Election = Sync, Quorum, 400*time.Millisecond, 400*time.Millisecond
	}
	return c
}

// Parse returns the configuration of a mode from options as in `--set`. nodes counts the whole
// cluster, without dedicated controllers. Parse ignores options that no guarantee depends on, even
// unknown ones.
func Parse(mode string, nodes int, options map[string]string) (Config, error) {
	hasController := mode == MasterSlave && options["failover"] == "controller"
	if hasController {
		mode = ISR // the same guarantees, with different option names
	}
	c := Default(mode, nodes)
	if err := cmp.Or(c.parseEnumOptions(options), c.parseNumericOptions(options)); err != nil {
		return Config{}, err
	}
	if c.Groups < 1 || c.Copies < 1 || c.Retries < 0 {
		return Config{}, fmt.Errorf("groups=%d copies=%d retries=%d: groups and copies must be at least 1, and retries at least 0",
			c.Groups, c.Copies, c.Retries)
	}
	if nodes < 1 || nodes%c.Groups != 0 {
		return Config{}, fmt.Errorf("bad option groups=%d (want a number that divides %d nodes evenly)", c.Groups, nodes)
	}
	c.Nodes = nodes / c.Groups
	c.Compacts = strings.Contains(options["cleanup.policy"], "compact")
	if options["cleanup.policy"] == "compact" { // keys are unique, so compaction keeps every message
		c.RetentionBytes, c.Retention = -1, -time.Millisecond
	}
	if c.Mode == ISR && options["flush.messages"] == "1" {
		c.Flush = Sync
	}
	c.Balance = c.Balance && !hasController && options["auto.leader.rebalance.enable"] != "false"
	c.Answers = options["replica.selector.class"] == "RackAwareReplicaSelector"
	c.Unclean = options["unclean.leader.election.enable"] == "true" || options["unclean"] == "true"
	c.Side = Side{
		On:          options["offsets"] == "side",
		ReverseSync: options["reverse-sync"] == "true",
		Acts:        options["follower-read"] == "true",
	}
	c.Eligible = options["eligible.leader.replicas.enable"] == "true"
	c.Alone = hasController
	if hasController && options["all-ack"] != "true" {
		c.Visible = Appended
		if c.Acks == "all" { // the leader does not wait for its followers
			c.Acks = "1"
		}
	}
	if v, ok := options["idempotence"]; ok {
		b, err := strconv.ParseBool(v)
		if err != nil {
			return Config{}, fmt.Errorf("idempotence=%q: want true or false", v)
		}
		c.Idempotence = b
	}
	return c, nil
}

// parseEnumOptions parses the options that have a fixed set of values.
func (c *Config) parseEnumOptions(options map[string]string) error {
	readFrom, resend := "leader", "none" // older runs have no resend option
	for _, o := range []struct {
		key     string
		field   *string
		allowed []string
	}{
		{"replication", &c.Replication, []string{Async, Sync}},
		{"on-timeout", &c.OnTimeout, []string{Weak, Refuse, Degrade}},
		{"flush", &c.Flush, []string{Async, Sync, Leader}},
		{"read", &c.Read, []string{Quorum, Lease, Local}},
		{"visible", &c.Visible, []string{Replicated, Appended}},
		{"acks", &c.Acks, []string{"all", "1", "0", "-1", acksLadder}},
		{"read-from", &readFrom, []string{"leader", "follower"}},
		{"resend", &resend, []string{"some", "all", "none", "blind"}},
	} {
		if v, ok := options[o.key]; slices.Contains(o.allowed, v) {
			*o.field = v
		} else if ok {
			return fmt.Errorf("%s=%q: want one of %q", o.key, v, o.allowed)
		}
	}
	c.FollowerReads, c.Resends, c.Blind = readFrom == "follower", resend != "none", resend == "blind"
	if c.Ladder = c.Acks == acksLadder; c.Ladder || c.Acks == "-1" {
		c.Acks = "all"
	}
	return nil
}

// parseNumericOptions parses the options that are counts, or durations in milliseconds.
func (c *Config) parseNumericOptions(options map[string]string) error {
	counts := map[string]*int{
		"copies": &c.Copies, "retries": &c.Retries, "groups": &c.Groups, "retention.bytes": &c.RetentionBytes,
		"min.insync.replicas": &c.MinISR, "min-in-sync": &c.MinISR, "controllers": &c.Controllers,
		"offsets.retention.minutes": &c.OffsetMinutes,
	}
	times := map[string]*time.Duration{
		"flush.interval.ms": &c.FlushGap,
		"election.ms":       &c.Election, "broker.session.timeout.ms": &c.Session, "replica.lag.time.max.ms": &c.Lag,
		"retention.ms": &c.Retention, "heartbeat.ms": &c.Heartbeat, "replication.timeout.ms": &c.Timeout,
	}
	for key, v := range options {
		switch n, err := strconv.Atoi(v); {
		case counts[key] == nil && times[key] == nil:
		case err != nil:
			return fmt.Errorf("%s=%q is not a number", key, v)
		case counts[key] != nil:
			*counts[key] = n
		default:
			*times[key] = time.Duration(n) * time.Millisecond
		}
	}
	return nil
}
