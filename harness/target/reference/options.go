package reference

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/broker/replication/options"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/kafkaclient"
)

// Names of the client, workload and broker options that this package refers to.
const (
	optAcks          = "acks"
	optCopies        = "copies" // broker option: replicas that an acknowledgement needs
	optIdempotence   = "idempotence"
	optLinger        = "linger.ms"
	optTrims         = "trims" // a workload option that enables DeleteRecords
	optUnclean       = "unclean.leader.election.enable"
	optOnTimeout     = "on-timeout" // broker option: the leader's reaction to a replication timeout
	optPartitions    = "partitions"
	optCleanupPolicy = "cleanup.policy"
	optReadFrom      = "read-from"
	optReplicas      = "default.replication.factor" // in a run every node has a replica of every partition
	optResend        = "resend"
	optControllers   = "controllers"
	optRetries       = "retries"
	optFlushInterval = "flush.interval.ms"
	optCheckpoint    = "checkpoint.bytes"
	optEligible      = "eligible.leader.replicas.enable"
)

// OptPreset is the option that selects the durability defaults, and PresetVendor its weaker value.
const (
	OptPreset    = options.Preset
	PresetVendor = options.PresetVendor
)

const (
	maxRetries    = 1000
	maxLinger     = 200      // ms; well below the send timeout
	acksLadder    = "ladder" // producers use a mix of acks=all, 1 and 0
	policyCompact = "compact"
	neverFlush    = "9223372036854775807" // a value of flush.messages
)

// clientOptions returns the options that all modes share and that brokers do not receive, sorted by
// name.
func clientOptions() []options.Option {
	return []options.Option{
		{Name: optAcks, Default: "all", Allowed: "all, 1, 0 or ladder", Doc: "replicas that an acknowledgement waits for; " +
			"all: those that the mode requires; 1: the leader; 0: none; ladder: the producers of the log workload are " +
			"spread over these three levels"},
		{Name: optCleanupPolicy, Default: "delete", Allowed: "delete or compact", Doc: "cleanup policy of the workload's topics; " +
			"keys are unique, so compaction must keep every message, regardless of retention"},
		{Name: optIdempotence, Default: "true", Allowed: "true or false", Doc: "producers send sequence numbers, " +
			"so that the broker deduplicates retries. Requires acks=all or ladder (only its acks=all producers), " +
			"and is otherwise off by default"},
		{Name: optLinger, Default: "0", Allowed: fmt.Sprintf("0 to %d", maxLinger), Doc: "how long a shared producer waits " +
			"to combine batches for several partitions in one request"},
		{Name: optReadFrom, Default: "leader", Allowed: "leader or follower", Doc: "which replica serves reads during " +
			"the load phase"},
		{Name: optResend, Default: "some", Allowed: "some, all, none or blind", Doc: "which producers resend a batch after " +
			"a lost response (ignored if retries is set); some: half of the idempotent producers; all: " +
			"every idempotent producer; none: no producer; blind: non-idempotent producers too, " +
			"and rejected batches are also resent, after later ones"},
		{Name: optRetries, Default: "0", Allowed: fmt.Sprintf("0 to %d", maxRetries), Doc: "number of retries for a send " +
			"that was rejected, was weakly acknowledged or got no response"},
		{Name: optTrims, Default: "false", Allowed: "true or false", Doc: "clients of the log and txn workloads call DeleteRecords " +
			"on the first topic; requires retention, with unclean elections and eligible leader replicas disabled"},
	}
}

// options returns the mode's broker and client options.
func (m *mode) options() []options.Option {
	all := append(clientOptions(), m.optionTable()...)
	return slices.DeleteFunc(all, func(o options.Option) bool { return o.Name == optReadFrom && !m.supportsFollowerReads })
}

// optionNames returns the sorted names of the mode's options.
func (m *mode) optionNames() (names []string) {
	for _, o := range m.options() {
		names = append(names, o.Name)
	}
	slices.Sort(names)
	return names
}

// Options returns all options, sorted by name, with the modes that have them. An option that
// differs between modes appears once for each variant.
func Options() []harness.Option {
	var out []harness.Option
	for _, m := range modes() {
		swarm := m.swarmValues()
		for _, o := range m.options() {
			option := harness.Option{Name: o.Name, Default: o.Default, Allowed: o.Allowed, Doc: o.Doc, Swarm: swarm[o.Name]}
			if o.Vendor != "" {
				option.Doc += "; the default with preset=vendor is " + o.Vendor
			}
			if o.Name != "failover" && o.Name != options.Preset { // like the mode, these decide other options and are not varied alone
				option.Values = parseAllowedValues(o.Allowed)
			}
			same := slices.IndexFunc(out, func(p harness.Option) bool {
				return p.Name == o.Name && p.Default == o.Default && p.Allowed == o.Allowed && p.Doc == option.Doc &&
					slices.Equal(p.Swarm, option.Swarm)
			})
			if same >= 0 {
				out[same].Modes = append(out[same].Modes, m.name)
				continue
			}
			option.Modes = []string{m.name}
			out = append(out, option)
		}
	}
	slices.SortStableFunc(out, func(a, b harness.Option) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// impliedOptions returns the options whose values a given preset chooses, for target.Target.Implied.
func impliedOptions(c target.Config) (names []string) {
	if _, given := c.Options[options.Preset]; !given {
		return nil
	}
	for _, m := range modes() {
		for _, o := range m.options() {
			if m.name == c.Mode && o.Vendor != "" {
				names = append(names, o.Name)
			}
		}
	}
	return names
}

// parseAllowedValues returns the values of a list such as "async, sync or leader", or nil for a
// range.
func parseAllowedValues(allowed string) []string {
	first, last, ok := strings.Cut(allowed, " or ")
	if !ok {
		return nil
	}
	return append(strings.Split(first, ", "), last)
}

// parseClientOptions parses and validates the client options in values. It ignores other keys.
func parseClientOptions(values map[string]string, partitions int) (kafkaclient.Options, error) {
	table := clientOptions()
	client := maps.Clone(values)
	maps.DeleteFunc(client, func(name, _ string) bool {
		return !slices.ContainsFunc(table, func(o options.Option) bool { return o.Name == name })
	})
	p := options.Read(table, client)
	resend := [...]kafkaclient.Resend{kafkaclient.ResendSome, kafkaclient.ResendAll, kafkaclient.ResendNone, kafkaclient.ResendBlind}
	o := kafkaclient.Options{
		Acks:         [...]int16{-1, 1, 0, -1}[p.OneOf(optAcks, "all", "1", "0", acksLadder)],
		Retries:      p.Number(optRetries, 0, maxRetries),
		ReadFollower: p.OneOf(optReadFrom, "leader", "follower") == 1,
		Idempotence:  p.Bool(optIdempotence),
		Resend:       resend[p.OneOf(optResend, "some", "all", "none", "blind")],
		Linger:       time.Duration(p.Number(optLinger, 0, maxLinger)) * time.Millisecond,
		Partitions:   partitions,
	}
	allIdempotent := o.Idempotence && o.Acks == -1 && values[optAcks] != acksLadder
	if trims := p.Bool(optTrims); p.OneOf(optCleanupPolicy, "delete", policyCompact) == 1 &&
		(trims || !allIdempotent && (o.Retries > 0 || o.Resend == kafkaclient.ResendBlind)) {
		p.Refuse("option %s=%s cannot be combined with %s or with non-idempotent retries: "+
			"a deleted record would be indistinguishable from a lost one", optCleanupPolicy, policyCompact, optTrims)
	}
	if o.Retries > 0 && values[optAcks] == acksLadder {
		p.Refuse("option %s=%s needs %s=0: a client with automatic retries uses one acks level for all sends",
			optAcks, acksLadder, optRetries)
	}
	if o.Retries > 0 && values[optOnTimeout] == "degrade" {
		p.Refuse("option %s=degrade needs %s=0: the two are not tested together", optOnTimeout, optRetries)
	}
	if o.Resend == kafkaclient.ResendBlind && o.Idempotence && values[optAcks] == acksLadder {
		p.Refuse("option %s=%s with %s=blind needs %s=false: otherwise only some retries are deduplicated",
			optAcks, acksLadder, optResend, optIdempotence)
	}
	_, explicit := p.Given(optIdempotence)
	if o.Acks != -1 && o.Idempotence {
		if explicit {
			p.Refuse("option %s=true needs %s=all, not %s", optIdempotence, optAcks, values[optAcks])
		}
		o.Idempotence = false
	}
	return o, p.Err()
}

// brokerOptions returns the subset of values that belongs in a node's configuration.
func brokerOptions(values map[string]string) map[string]string {
	out := make(map[string]string)
	maps.Copy(out, values)
	for _, o := range clientOptions() {
		delete(out, o.Name)
	}
	delete(out, optControllers) // the node list identifies the controllers
	return out
}

// IsClientOption reports whether an option concerns only assay's own clients, and no broker.
func IsClientOption(name string) bool {
	return slices.ContainsFunc(clientOptions(), func(o options.Option) bool { return o.Name == name })
}

// firstUnknownOption returns the alphabetically first key that is not an option of the mode.
func (m *mode) firstUnknownOption(values map[string]string) (key string, ok bool) {
	names := m.optionNames()
	for _, k := range slices.Sorted(maps.Keys(values)) {
		if !slices.Contains(names, k) {
			return k, true
		}
	}
	return "", false
}
