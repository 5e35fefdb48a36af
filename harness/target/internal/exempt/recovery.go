package exempt

import (
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

// LossesUntilRecovery describes, for a contract.Definition, the period of an exemption that lasts
// to the end of the run and was passed to EndLossesAtRecovery.
const LossesUntilRecovery = "until the end of the run, but losses only until the cluster has recovered"

// EndLossesAtRecovery ends each exemption for lost writes or rolled-back reads when the cluster has
// recovered from its fault, so that it covers no later message. The other anomaly classes keep
// their periods: diverged replicas and stalls may last. rejoin is how long a node that kept its data
// may need to rejoin after a fault.
func EndLossesAtRecovery(f *contract.Facts, permits []contract.Permit, rejoin time.Duration) []contract.Permit {
	permits = slices.Clone(permits)
	for i := range permits {
		if p := &permits[i]; p.Class.IsLoss() {
			p.Until = min(p.Until, recoveredAt(f, p.From, int64(rejoin)))
		}
	}
	return permits
}

// EndAtRecovery returns the spans, each extended until the cluster has recovered from the fault at
// its start. See EndLossesAtRecovery.
func EndAtRecovery(f *contract.Facts, spans []contract.Span, rejoin time.Duration) []contract.Span {
	spans = slices.Clone(spans)
	for i := range spans {
		spans[i].Until = max(spans[i].Until, recoveredAt(f, spans[i].From, int64(rejoin)))
	}
	return spans
}

// recoveredAt returns when the cluster had recovered from the fault that began at from: the fault is
// healed, every node that was damaged meanwhile has caught up, every corrupt disk is replaced, and
// every partition has a leader. It returns histories.Never if the history shows no such time. Other
// faults that destroy nothing do not delay it: if they can cause a loss, they have their own exemption.
func recoveredAt(f *contract.Facts, from, rejoin int64) int64 {
	at := from
	for _, s := range f.Strikes {
		if s.From == from {
			at = max(at, addSaturating(s.Until, rejoin))
		}
	}
	for extended := true; extended; {
		extended = false
		for i := range f.Damages {
			d := &f.Damages[i]
			if end := max(d.Bad(), d.Until); d.Harm.DestroysData() && d.From <= at && end > at {
				at, extended = end, true
			}
		}
	}
	ledAt := at
	for _, samples := range f.Observations {
		ledAt = max(ledAt, firstLeaderAt(samples, at))
	}
	return addSaturating(ledAt, checker.Fenced)
}

// firstLeaderAt returns when a partition first had a leader at or after from, by its samples.
func firstLeaderAt(samples []histories.Observation, from int64) int64 {
	i := slices.IndexFunc(samples, func(o histories.Observation) bool { return o.Asked >= from })
	if i < 0 || samples[i].Leader != "" {
		return from
	}
	for _, o := range samples[i:] {
		if o.Leader != "" {
			return o.Answered
		}
	}
	return histories.Never
}

// DamagedUntil returns until when a node may lack data because of a fault: until it has caught up.
// A full or failing disk destroys nothing, so no catch-up is recorded, and it counts until its heal.
func DamagedUntil(d *contract.Damage) int64 {
	if d.Harm == histories.HarmWrites {
		return d.Over
	}
	return d.Until
}

func addSaturating(t, duration int64) int64 { return min(t, histories.Never-duration) + duration }
