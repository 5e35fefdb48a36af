package losses

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/intervals"
)

// Status says whether a guarantee allows a loss or an anomaly.
type Status uint8

// Statuses, from the strictest to the most lenient.
const (
	Forbidden   Status = iota // the verdict is INVALID
	Unspecified               // the verdict is UNKNOWN at best
	Allowed                   // the verdict is PERMITTED at best
)

// String returns the status as reports print it.
func (s Status) String() string { return [...]string{"forbidden", "unspecified", "allowed"}[s] }

// Ruling is the decision about one loss or anomaly. The zero Ruling forbids it.
type Ruling struct {
	Status       Status
	Exemption    contract.Exemption // zero if it is forbidden
	DenialReason string             // why an exemption that was active at the time does not apply; may be empty
	Branch       *Branch            // set only by the result of List.Branches
}

// Unproven returns the ruling with Allowed downgraded to Unspecified.
func (r Ruling) Unproven() Ruling {
	if r.Status == Allowed {
		r.Status, r.Exemption.Reason = Unspecified, "possibly "+r.Exemption.Reason
	}
	return r
}

// MostLenient combines alternative explanations, of which one is enough. Without arguments, it
// returns the zero Ruling.
func MostLenient(all ...Ruling) Ruling {
	if len(all) == 0 {
		return Ruling{}
	}
	return slices.MaxFunc(all, compareRulings)
}

// Strictest combines the rulings on parts that each need an explanation. Without arguments, it
// returns the zero Ruling.
func Strictest(all ...Ruling) Ruling {
	if len(all) == 0 {
		return Ruling{}
	}
	return slices.MinFunc(all, compareRulings)
}

func compareRulings(a, b Ruling) int { return cmp.Compare(a.Status, b.Status) }

// Policy holds the exemptions that a guarantee gives for one log in one run.
type Policy struct {
	permits []contract.Permit

	// These are parallel to permits.
	rulings     []Ruling
	periods     map[checker.Class]intervals.Index
	lossPeriods []mechanismPeriods
}

// mechanismPeriods has the periods of the permits that let one mechanism lose log entries.
type mechanismPeriods struct {
	mechanism     contract.Mechanism
	whole         intervals.Index
	untilRecovery intervals.Index // see recoveryTime
}

// policyOf orders the permits so that the first match is the most lenient.
func (ma *mechanismAnalyzer) policyOf(permits []contract.Permit) (policy Policy) {
	for _, status := range []Status{Allowed, Unspecified} {
		for _, p := range permits {
			if p.Doubtful == (status == Unspecified) {
				policy.permits, policy.rulings =
					append(policy.permits, p), append(policy.rulings, Ruling{Status: status, Exemption: p.Exemption()})
			}
		}
	}
	policy.periods = make(map[checker.Class]intervals.Index)
	end := func(p *contract.Permit) int64 { return p.Until }
	for i := range policy.permits {
		class, mechanism := policy.permits[i].Class, policy.permits[i].Mechanism
		if policy.periods[class].Len() == 0 {
			policy.periods[class] = policy.indexPeriods(func(p *contract.Permit) bool { return p.Class == class }, end)
		}
		isIndexed := slices.ContainsFunc(policy.lossPeriods, func(m mechanismPeriods) bool { return m.mechanism == mechanism })
		if policy.permits[i].Class.IsLoss() && !isIndexed {
			include := func(p *contract.Permit) bool { return p.Class.IsLoss() && p.Mechanism == mechanism }
			policy.lossPeriods = append(policy.lossPeriods, mechanismPeriods{
				mechanism:     mechanism,
				whole:         policy.indexPeriods(include, end),
				untilRecovery: policy.indexPeriods(include, func(p *contract.Permit) int64 { return min(p.Until, ma.recoveryTime(p)) }),
			})
		}
	}
	return policy
}

func (pol *Policy) indexPeriods(include func(*contract.Permit) bool, end func(*contract.Permit) int64) intervals.Index {
	return intervals.New(len(pol.permits), func(i int) intervals.Interval {
		if p := &pol.permits[i]; include(p) {
			return intervals.Between(p.From, end(p))
		}
		return intervals.None()
	})
}

// permitScope selects the permits of one mechanism that are still of interest.
type permitScope struct {
	latestStart   int64
	untilRecovery bool // only those from whose fault the cluster had not yet recovered
}

// nextLossPermit returns the position of the first permit from a position on that lets a log lose
// entries during a case, or -1. scopeOf may be nil.
func (pol *Policy) nextLossPermit(from int, c *contract.Case, scopeOf func(contract.Mechanism) permitScope) int {
	next, end := -1, len(pol.permits)
	for n := range pol.lossPeriods {
		periods, during := &pol.lossPeriods[n], intervals.Between(c.Began, c.Seen)
		i := periods.whole.First(from, end, during)
		if i >= 0 && scopeOf != nil {
			scope, index := scopeOf(periods.mechanism), periods.whole
			if scope.untilRecovery {
				index = periods.untilRecovery
			}
			during.High = min(during.High, scope.latestStart)
			i = index.First(i, end, during)
		}
		if i >= 0 {
			next, end = i, i
		}
	}
	return next
}

// Decide returns the ruling of the first permit that covers c and passes the optional filter
// applies.
func (pol *Policy) Decide(class checker.Class, c contract.Case, applies func(*contract.Permit) bool) Ruling {
	r, _ := pol.find(class, c, applies)
	return r
}

func (pol *Policy) find(class checker.Class, c contract.Case, applies func(*contract.Permit) bool) (Ruling, *contract.Permit) {
	for i := range pol.periods[class].All(0, pol.periods[class].Len(), intervals.Between(c.Began, c.Seen)) {
		if p := &pol.permits[i]; p.Covers(&c) && (applies == nil || applies(p)) {
			return pol.rulings[i], p
		}
	}
	return Ruling{}, nil
}
