package log

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// The options of the workload, as in --set. The fields of Config explain them.
const (
	OptPartitions = "partitions"
	OptTopics     = "topics"
	OptRemake     = "remake"
	OptBatch      = "batch"
	OptSize       = "size"
	OptInFlight   = "in-flight"
	OptLoop       = "loop"
	OptDeaths     = "deaths"
	OptHurry      = "hurry"
	OptIdle       = "idle-partition"
	OptReadFrom   = "read-from" // leader, follower
	OptAcks       = "acks"      // "0": no acknowledgements; "ladder": see Config.Ladder
	OptRetries    = "retries"   // how many times a producer retries a batch
)

// Keyword values of OptAcks, OptLoop, OptRemake and OptHurry.
const (
	acksLadder = "ladder"
	loopOpen   = "open"
	loopClosed = "closed"
	never      = "never"
)

const (
	defaultPartitions = 3
	maxPartitions     = 10_000 // per topic
	maxTopics         = 100
	maxBatch          = 1000
	maxValueSize      = 1 << 20
	maxInFlight       = 100

	maxSendBytes   = 1 << 20 // slightly below Kafka's default message.max.bytes
	recordOverhead = 64      // bytes per record, in addition to the value
)

// Config configures the workload. The zero Config is the simplest load: one topic, sends of one
// small value, and polls that continue where the last one ended.
type Config struct {
	Partitions int // per topic; 0 means 3
	Topics     int // 0 means 1
	// Remake is the mean time until the last topic is read back, deleted and recreated. It applies
	// only if there are several topics. 0 disables recreation.
	Remake   time.Duration
	Batch    Range // values per send; the zero Range means 1
	Size     Range // size of a value in bytes; the zero Range lets the client choose
	InFlight int   // how many clients share one producer; 0 and 1: each has its own
	// Closed selects a closed loop: a client starts its next op shortly after its previous one
	// completes. Otherwise ops start on schedule, whether or not the system keeps up.
	Closed bool
	// Deaths is the fraction of sends during which the client crashes: see harness.Function.Dies.
	Deaths float64
	// ShortTimeout is a shorter request timeout for half of the producers. Setting it also reserves
	// a quarter of the clients for reads, and keeps a topic in use while it is being deleted. 0
	// disables all three.
	ShortTimeout time.Duration
	// Idle stops writes to the last partition of the first topic once it has some messages, because
	// a later write masks many bugs. Reads continue. It has no effect with fewer than three
	// partitions.
	Idle bool
	// Seek adds reads from random offsets, with random size limits.
	Seek bool
	// FromFollower makes reads under load use followers. A process stays with one follower per
	// partition until a read fails.
	FromFollower bool
	// NoAcks means that sends use acks=0, which also disables the test writes after the recovery.
	NoAcks bool
	// Ladder mixes acks settings: producers are assigned all, 1 and 0 round-robin.
	Ladder bool
	// Trims occasionally deletes the oldest messages of the first topic (DeleteRecords): see
	// histories.Trim.
	Trims bool
	// Lacks lists the operation types that the system's clients do not support. histories.Scan
	// disables the final scans, histories.List disables offset lookups, and histories.Create or
	// histories.Delete disables topic recreation.
	Lacks []string

	variety variety
}

// Range is an inclusive range from which random numbers are chosen.
type Range struct{ Min, Max int }

// ParseRange reads a number or a range, such as "7" or "1-7".
func ParseRange(text string) (Range, error) {
	low, high, isRange := strings.Cut(text, "-")
	if !isRange {
		high = low
	}
	a, err := strconv.Atoi(low)
	b, err2 := strconv.Atoi(high)
	return Range{a, b}, errors.Join(err, err2)
}

// within reports whether r is a valid range between 1 and limit.
func (r Range) within(limit int) bool { return 1 <= r.Min && r.Min <= r.Max && r.Max <= limit }

// sample returns a random number in r, with a log-uniform distribution.
func (r Range) sample(rng *rand.Rand) int {
	if r.Min >= r.Max {
		return r.Min
	}
	low, high := math.Log(float64(r.Min)), math.Log(float64(r.Max)+1)
	return min(max(r.Min, int(math.Exp(low+rng.Float64()*(high-low)))), r.Max)
}

// Options describes the options to the user. If a target has an option of the same name, the
// target's allowed values apply. The "read-from", "trims" and "vary" options are declared only by
// targets.
func Options() []harness.Option {
	return []harness.Option{
		{
			Name: OptBatch, Default: "1-3", Allowed: rangeUpTo(maxBatch), Swarm: []string{"1", "1-3", "1-3", "1-3", "1-20"},
			Doc: "number of values per send",
		},
		{
			Name: OptDeaths, Default: "0.002", Allowed: "0 to 1", Swarm: []string{"0", "0.002", "0.002", "0.02"},
			Doc: "fraction of sends during which the client crashes",
		},
		{
			Name: OptHurry, Default: never, Allowed: "a duration, or never", Swarm: []string{"500ms", "500ms", "1s", never},
			Doc: "request timeout for half of the producers (the rest use 5s); " +
				"also reserves a quarter of the clients for reads, and lets remake delete a topic that is in use",
		},
		{
			Name: OptIdle, Default: "false", Values: []string{"false", "true"}, Swarm: []string{"false", "true"},
			Doc: "stop writing to one partition after its first messages (needs three or more partitions)",
		},
		{
			Name: OptInFlight, Default: "3", Allowed: fmt.Sprintf("1 to %d", maxInFlight), Swarm: []string{"1", "3", "3", "5"},
			Doc: "number of clients that share one producer, which is also its limit of in-flight sends",
		},
		{
			Name: OptLoop, Default: loopOpen, Values: []string{loopOpen, loopClosed},
			Swarm: []string{loopOpen, loopOpen, loopClosed},
			Doc:   "when operations start: on a fixed schedule (open), or after the client's previous one (closed)",
		},
		{
			Name: OptPartitions, Default: strconv.Itoa(defaultPartitions), Allowed: fmt.Sprintf("1 to %d", maxPartitions),
			Swarm: []string{"1", "1", "2", "3"}, Doc: "number of partitions per topic",
		},
		{
			Name: OptRemake, Default: "15s", Allowed: "a duration, or never", Swarm: []string{"5s", "15s", never},
			Doc: "mean time until the last topic is deleted and recreated (needs two or more topics)",
		},
		{
			Name: OptSize, Default: "1-1024", Allowed: rangeUpTo(maxValueSize),
			Swarm: []string{"1-1024", "1-1024", "1-65536", "1-1048576"},
			Doc:   "value size in bytes",
		},
		{
			Name: OptTopics, Default: "2", Allowed: fmt.Sprintf("1 to %d", maxTopics), Swarm: []string{"1", "2", "2", "3"},
			Doc: "number of topics",
		},
	}
}

func rangeUpTo(limit int) string {
	return fmt.Sprintf("1 to %d, or a range such as 1-%d", limit, limit)
}

// ParseConfig reads the workload's options from the options of the run. Missing ones have their
// defaults.
func ParseConfig(options map[string]string) (Config, error) {
	p := optionParser{options}
	cfg := Config{
		Seek:         true,
		FromFollower: options[OptReadFrom] == "follower",
		NoAcks:       options[OptAcks] == "0",
		Ladder:       options[OptAcks] == acksLadder,
		Closed:       p.text(OptLoop) == loopClosed,
	}
	cfg.Trims, cfg.Idle = options["trims"] == "true", p.text(OptIdle) == "true"
	cfg.variety = p.parseVariety()
	err := errors.Join(
		p.parseInt(OptPartitions, maxPartitions, &cfg.Partitions),
		p.parseInt(OptTopics, maxTopics, &cfg.Topics), p.parseInt(OptInFlight, maxInFlight, &cfg.InFlight),
		p.parseRange(OptBatch, maxBatch, &cfg.Batch), p.parseRange(OptSize, maxValueSize, &cfg.Size),
		p.parseDuration(OptRemake, &cfg.Remake), p.parseDuration(OptHurry, &cfg.ShortTimeout),
		p.parseFraction(OptDeaths, &cfg.Deaths),
	)
	if err != nil {
		return Config{}, err
	}
	if minBytes := cfg.Batch.Min * (cfg.Size.Min + recordOverhead); minBytes > maxSendBytes {
		return Config{}, fmt.Errorf("size=%s with batch=%s: even the smallest send has %d bytes (want at most %d, the broker limit)",
			p.text(OptSize), p.text(OptBatch), minBytes, maxSendBytes)
	}
	if r := options[OptRetries]; r != "" && r != "0" {
		cfg.Remake = 0 // a retried send to the deleted topic could reach the recreated one
	}
	return cfg, nil
}

// optionParser parses option values.
type optionParser struct{ options map[string]string }

// text returns the value of an option, or its default.
func (p optionParser) text(name string) string {
	if text, ok := p.options[name]; ok {
		return text
	}
	all := Options()
	return all[slices.IndexFunc(all, func(o harness.Option) bool { return o.Name == name })].Default
}

func (p optionParser) parseInt(name string, limit int, dst *int) error {
	v, err := strconv.Atoi(p.text(name))
	if err != nil || v < 1 || v > limit {
		return p.invalidOption(name)
	}
	*dst = v
	return nil
}

func (p optionParser) parseRange(name string, limit int, dst *Range) error {
	r, err := ParseRange(p.text(name))
	if err != nil || !r.within(limit) {
		return p.invalidOption(name)
	}
	*dst = r
	return nil
}

func (p optionParser) parseFraction(name string, dst *float64) error {
	v, err := strconv.ParseFloat(p.text(name), 64)
	if err != nil || !(v >= 0 && v <= 1) { // also rejects NaN
		return p.invalidOption(name)
	}
	*dst = v
	return nil
}

// minDuration is the minimum value of OptRemake and OptHurry.
const minDuration = 100 * time.Millisecond

func (p optionParser) parseDuration(name string, dst *time.Duration) error {
	text := p.text(name)
	if text == never {
		return nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < minDuration {
		return fmt.Errorf("bad option %s=%q (want a duration of at least %v, or %s)", name, text, minDuration, never)
	}
	*dst = d
	return nil
}

// invalidOption returns an error that describes an option's valid values.
func (p optionParser) invalidOption(name string) error {
	all := Options()
	o := all[slices.IndexFunc(all, func(o harness.Option) bool { return o.Name == name })]
	return fmt.Errorf("bad option %s=%q (want %s)", name, p.text(name), o.What())
}

// applyDefaultsAndValidate replaces zero values with their defaults, and checks the limits.
func (cfg *Config) applyDefaultsAndValidate() error {
	cfg.Partitions, cfg.Topics = cmp.Or(cfg.Partitions, defaultPartitions), cmp.Or(cfg.Topics, 1)
	cfg.InFlight, cfg.Batch = cmp.Or(cfg.InFlight, 1), cmp.Or(cfg.Batch, Range{1, 1})
	if cfg.Partitions < 1 || cfg.Partitions > maxPartitions || !cfg.Batch.within(maxBatch) {
		return fmt.Errorf("bad partitions=%d or batch=%d-%d (want 1 to %d partitions, and a batch of 1 to %d)",
			cfg.Partitions, cfg.Batch.Min, cfg.Batch.Max, maxPartitions, maxBatch)
	}
	if cfg.Topics < 1 || cfg.Topics > maxTopics || cfg.InFlight < 1 || cfg.InFlight > maxInFlight || cfg.Remake < 0 {
		return fmt.Errorf("bad topics=%d, in-flight=%d or remake=%v (want 1 to %d topics, 1 to %d in flight, and no negative duration)",
			cfg.Topics, cfg.InFlight, cfg.Remake, maxTopics, maxInFlight)
	}
	if cfg.Size != (Range{}) && !cfg.Size.within(maxValueSize) {
		return fmt.Errorf("bad size=%d-%d (want 1 to %d bytes)", cfg.Size.Min, cfg.Size.Max, maxValueSize)
	}
	return nil
}

// lacks reports whether any of the given operation types is unsupported.
func (cfg *Config) lacks(functions ...string) bool {
	return slices.ContainsFunc(functions, func(f string) bool { return slices.Contains(cfg.Lacks, f) })
}

// recreatesTopic reports whether the last topic is periodically deleted and recreated.
func (cfg *Config) recreatesTopic() bool {
	return cfg.Topics > 1 && cfg.Remake > 0 && !cfg.lacks(histories.Create, histories.Delete)
}
