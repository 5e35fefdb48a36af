package agent

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"time"
)

// A rule set that exceeds these limits is rejected.
const (
	maxRules        = 4096
	maxIDBytes      = 64
	maxDelay        = time.Minute
	maxEncodedBytes = 1 << 20
)

const ipv4Bits = 32

// Direction selects the inbound or outbound packets of a container.
type Direction string

// The directions, as seen from the container.
const (
	In  Direction = "in"  // packets from the peer to this container
	Out Direction = "out" // packets from this container to the peer
)

// RuleSet holds all network rules of a container.
type RuleSet struct {
	Rules []Rule `json:"rules"`
}

// Rule applies to the packets between the container and one peer or subnet, in one direction.
type Rule struct {
	ID       string        `json:"id"` // packet counts are aggregated by ID
	Dir      Direction     `json:"dir"`
	Peer     netip.Addr    `json:"peer"`                // IPv4
	HostBits uint8         `json:"host_bits,omitempty"` // the low bits of Peer that may have any value
	Drop     bool          `json:"drop,omitempty"`      // drop every packet
	Loss     float64       `json:"loss,omitempty"`      // the probability that a packet is lost, 0 to 1
	Conns    float64       `json:"conns,omitempty"`     // the fraction of connections that Loss affects; 0 means all
	DelayMin time.Duration `json:"delay_min_ns,omitempty"`
	DelayMax time.Duration `json:"delay_max_ns,omitempty"` // the delay is random in [DelayMin, DelayMax]
}

// Counts holds the packet counters of the rules with one ID.
type Counts struct {
	Dropped int64 `json:"dropped"` // packets
	Delayed int64 `json:"delayed"` // packets that were held back and then sent
}

// Report is the output of an agent command.
type Report struct {
	Counts map[string]Counts `json:"counts"` // by rule ID, since the rules were applied
}

// Decode reads a rule set as JSON. Unknown fields, trailing data and invalid rules are errors.
func Decode(r io.Reader) (RuleSet, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxEncodedBytes+1))
	if err != nil {
		return RuleSet{}, fmt.Errorf("read the rules: %w", err)
	}
	if len(data) > maxEncodedBytes {
		return RuleSet{}, fmt.Errorf("the rules are too large (want at most %d bytes)", maxEncodedBytes)
	}
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	var set RuleSet
	if err := dec.Decode(&set); err != nil {
		return RuleSet{}, fmt.Errorf("decode the rules: %w", err)
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return RuleSet{}, errors.New("decode the rules: unexpected data after the rule set")
	}
	if err := set.Validate(); err != nil {
		return RuleSet{}, err
	}
	return set, nil
}

// Encode is the inverse of Decode.
func (s RuleSet) Encode() ([]byte, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	data, err := json.Marshal(s)
	if err != nil {
		return nil, fmt.Errorf("encode the rules: %w", err)
	}
	return data, nil
}

// Validate returns an error that names the first invalid rule, and what is wrong with it.
func (s RuleSet) Validate() error {
	if len(s.Rules) > maxRules {
		return fmt.Errorf("%d rules are too many (want at most %d)", len(s.Rules), maxRules)
	}
	for i, r := range s.Rules {
		if err := r.validate(); err != nil {
			return fmt.Errorf("rule %d: %w", i, err)
		}
	}
	return nil
}

func (r Rule) validate() error {
	switch {
	case r.ID == "" || len(r.ID) > maxIDBytes:
		return fmt.Errorf("bad id (want 1 to %d bytes)", maxIDBytes)
	case r.Dir != In && r.Dir != Out:
		return fmt.Errorf("unknown direction %q (want %q or %q)", r.Dir, In, Out)
	case !r.Peer.Is4():
		return fmt.Errorf("bad peer %q (want an IPv4 address)", r.Peer)
	case r.HostBits > ipv4Bits:
		return fmt.Errorf("bad number %d of host bits (want at most %d)", r.HostBits, ipv4Bits)
	case !(r.Loss >= 0 && r.Loss <= 1): // also rejects NaN
		return fmt.Errorf("bad loss %v (want 0 to 1)", r.Loss)
	case !(r.Conns >= 0 && r.Conns <= 1):
		return fmt.Errorf("bad share %v of the connections (want 0 to 1)", r.Conns)
	case r.DelayMin < 0 || r.DelayMax < r.DelayMin || r.DelayMax > maxDelay:
		return fmt.Errorf("bad delay %v to %v (want 0 to %v)", r.DelayMin, r.DelayMax, maxDelay)
	case !r.Drop && r.Loss == 0 && r.DelayMax == 0:
		return errors.New("the rule does nothing (want drop, loss or delay)")
	}
	return nil
}

// delay is a delay range, and the key of a delay queue. It includes the rule ID, so that packets
// are counted separately for each ID.
type delay struct {
	ID       string
	Min, Max time.Duration
}

// delays lists the distinct delays of the set in the order of the rules.
func (s RuleSet) delays() []delay {
	var all []delay
	for _, r := range s.Rules {
		if d := (delay{r.ID, r.DelayMin, r.DelayMax}); !r.Drop && r.DelayMax != 0 && !slices.Contains(all, d) {
			all = append(all, d)
		}
	}
	return all
}

// HasDelays reports whether any rule delays packets. If so, the container needs the delay daemon
// (CmdDelay).
func (s RuleSet) HasDelays() bool { return len(s.delays()) > 0 }
