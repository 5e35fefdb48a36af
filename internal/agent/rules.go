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

// Bounds of a rule set; beyond them it is refused.
const (
	maxRules   = 4096
	maxID      = 64
	maxDelay   = time.Minute
	maxEncoded = 1 << 20
)

// Direction says to which packets of the container a rule applies.
type Direction string

// The directions, as seen from the container.
const (
	In  Direction = "in"  // packets from the peer to this container
	Out Direction = "out" // packets from this container to the peer
)

// RuleSet has all rules for the network of a container.
type RuleSet struct {
	Rules []Rule `json:"rules"`
}

// Rule applies to the packets between the container and one peer, in one direction.
type Rule struct {
	ID       string        `json:"id"` // counts are summed up by ID
	Dir      Direction     `json:"dir"`
	Peer     netip.Addr    `json:"peer"`            // IPv4
	Drop     bool          `json:"drop,omitempty"`  // drop every packet
	Loss     float64       `json:"loss,omitempty"`  // share of the packets that are lost, at random, 0 to 1
	Conns    float64       `json:"conns,omitempty"` // share of the connections that Loss is about, 0 to 1; 0: all
	DelayMin time.Duration `json:"delay_min_ns,omitempty"`
	DelayMax time.Duration `json:"delay_max_ns,omitempty"` // the delay is random in [DelayMin, DelayMax]
}

// Counts says what the rules with one ID have done.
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
	data, err := io.ReadAll(io.LimitReader(r, maxEncoded+1))
	if err != nil {
		return RuleSet{}, fmt.Errorf("read the rules: %w", err)
	}
	if len(data) > maxEncoded {
		return RuleSet{}, fmt.Errorf("the rules are too large (want at most %d bytes)", maxEncoded)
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
	case r.ID == "" || len(r.ID) > maxID:
		return fmt.Errorf("bad id (want 1 to %d bytes)", maxID)
	case r.Dir != In && r.Dir != Out:
		return fmt.Errorf("unknown direction %q (want %q or %q)", r.Dir, In, Out)
	case !r.Peer.Is4():
		return fmt.Errorf("bad peer %q (want an IPv4 address)", r.Peer)
	case !(r.Loss >= 0 && r.Loss <= 1): // also refuses NaN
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

// delay is one way of holding packets back. Packets of different IDs are counted apart.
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

// HasDelays says whether the container needs a running delay command for these rules.
func (s RuleSet) HasDelays() bool { return len(s.delays()) > 0 }
