package contract

import (
	"fmt"
	"math"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

// AnyGroup stands for all groups, or for an unknown one.
const AnyGroup = -1

// Permit is one class of anomalies that a configuration does not prevent, in one group, for a time.
//
// It covers an anomaly that was seen at From or later, and that began at Until or earlier. A lost,
// rolled-back or duplicate message begins when it is sent, any other anomaly when it is seen.
type Permit struct {
	Class       checker.Class
	Group       int    // AnyGroup: every group
	From, Until int64  // ns since the start of the run; histories.Never: to its end
	Reason      string // one sentence for people
	Rows        string // the rows of the verification matrix that test it; may be empty

	// Name identifies the exemption in reports, as in "kafka/unclean-election". Source is the document
	// or code that it rests on. The permits of extensions may have neither.
	Name, Source string

	// UpTo limits the permit to messages with this acknowledgement or a weaker one. 0: all messages.
	UpTo Ack
	// Since limits a permitted loss to writes that were acknowledged at this time (ns) or later.
	Since int64
	// Excuse limits a permitted stall to one damaged node. The zero value: any stall.
	Excuse Excuse
	// Doubtful means that it is unspecified whether the anomaly is allowed. See Doubtful.
	Doubtful bool
	// Mechanism limits a permitted loss to the messages that it can reach. See Through.
	Mechanism Mechanism

	spared   *[]int32 // see Spare
	settings string   // names of the settings that it rests on, separated by spaces: Permit is comparable
	ends     bool     // Until bounds when an anomaly is seen: see Span.Ends
}

// Permits returns a permit for a class in each of the spans.
func Permits(class checker.Class, reason string, spans []Span) []Permit {
	all := make([]Permit, len(spans))
	for i, s := range spans {
		all[i] = Permit{Class: class, Group: s.Group, From: s.From, Until: s.Until, Reason: reason, Excuse: s.Excuse}
	}
	return all
}

// String returns the reason, with group and time: "there is one copy [group 0, 13.0s to 17.2s]".
func (p *Permit) String() string { return p.Exemption().String() }

// Exemption describes the permit for a report.
func (p *Permit) Exemption() Exemption {
	where, until := "all groups", "the end"
	if p.Group != AnyGroup {
		where = fmt.Sprintf("group %d", p.Group)
	}
	if p.Until != histories.Never {
		until = histories.Seconds(p.Until)
	}
	scope := fmt.Sprintf("%s, %s to %s", where, histories.Seconds(p.From), until)
	return Exemption{Name: p.Name, Source: p.Source, Reason: p.Reason, Rows: p.Rows, Scope: scope}
}

// Ack is the strength of a message's acknowledgement, from weakest to strongest.
type Ack uint8

// Acknowledgements.
const (
	AckNone   Ack = iota // none, a weak one, or unknown
	AckLeader            // the leader had appended the message
	AckAlone             // the leader had stored it as configured, perhaps alone
	AckFull              // the configuration's full guarantee
)

// AckOf returns the Ack of a strong acknowledgement with this histories.Op.Acks.
func AckOf(acks string) Ack {
	switch acks {
	case histories.AcksNone:
		return AckNone
	case histories.AcksLeader:
		return AckLeader
	case histories.AcksAlone:
		return AckAlone
	}
	return AckFull
}

// Case has the facts about an anomaly that decide whether it is permitted.
type Case struct {
	Group int   // the group of its partition; AnyGroup: none in particular
	Began int64 // ns; see Permit
	Seen  int64 // when the last op that proves it ended, ns
	Ack   Ack   // of the message that it is about
	Acked int64 // when that message was acknowledged, ns; 0: unknown, or never
	// Stall means that a replication group is unavailable. Down is a member known to be down, or nil.
	Stall bool
	Down  *Down

	Part int32 // without effect
	Gone *Gone // its Sent and Ack stand for Began and Ack; the rest is without effect
}

// Covers reports whether a case is within the permit's group, period and acknowledgements. It checks
// neither the class nor the mechanism.
func (p *Permit) Covers(c *Case) bool {
	return (p.Group == c.Group || p.Group == AnyGroup || c.Group == AnyGroup) && c.Seen >= p.From && c.Began <= p.Until &&
		(c.Acked == 0 || c.Acked >= p.Since) &&
		(p.UpTo == 0 || c.Ack <= p.UpTo) && (!c.Stall && !p.ends || c.Seen <= p.Until) && (!c.Stall || p.Excuse.excuses(c.Down))
}

// Contract holds a configuration's exemptions for one run. The zero Contract forbids every anomaly.
type Contract struct {
	permits []Permit
	older   []Permission // the last permits, as a promise with the older type gave them
}

// List returns all permits. A class appears once for each event that permits it.
func (k Contract) List() []Permit { return slices.Clone(k.permits) }

// Permits reports whether a class of anomalies is permitted anywhere in the run, and why.
func (k Contract) Permits(class checker.Class) (bool, string) {
	ok, why := k.anywhere(class)
	return ok, why.String()
}

func (k Contract) anywhere(class checker.Class) (bool, Exemption) {
	if i := slices.IndexFunc(k.permits, func(p Permit) bool { return p.Class == class && !p.Doubtful }); i >= 0 {
		why := k.permits[i].Exemption()
		why.Scope = ""
		return true, why
	}
	return false, Exemption{}
}

// Covers reports whether one anomaly is permitted, and why. Doubtful permits do not count.
func (k Contract) Covers(class checker.Class, c Case) (bool, string) {
	ok, why := k.Exempts(class, c)
	return ok, why.String()
}

// Exempts is like Covers, but returns the reason as data.
func (k Contract) Exempts(class checker.Class, c Case) (bool, Exemption) {
	return k.ExemptsIf(class, c, func(*Permit) bool { return true })
}

// ExemptsIf is like Exempts, but counts only the permits whose mechanism reaches the anomaly.
func (k Contract) ExemptsIf(class checker.Class, c Case, reaches func(*Permit) bool) (bool, Exemption) {
	if c.Gone != nil {
		c.Began, c.Ack = c.Gone.Sent, c.Gone.Ack
	}
	for i := range k.permits {
		if p := &k.permits[i]; p.Class == class && !p.Doubtful && p.Covers(&c) && reaches(p) {
			return true, p.Exemption()
		}
	}
	return false, Exemption{}
}

// DivergencePermitted reports whether a leader may keep rejecting one of its replicas, so that the
// replication group counts as recovered without it.
func (k Contract) DivergencePermitted(group int) bool {
	c := Case{Group: group, Seen: math.MaxInt64}
	return slices.ContainsFunc(k.permits, func(p Permit) bool { return p.Class == checker.ReplicaDivergence && p.Covers(&c) })
}
