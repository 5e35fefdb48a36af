package table

// This file compares the data loss measured in a run with the loss that `assay contract` predicts.
// A prediction (contract.Risk) bounds which messages may be lost, such as only the unreplicated
// ones.

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// lagMargin is how far replication or a flush may be behind on a healthy but busy machine.
const lagMargin = 2 * time.Second

// maxLossAge returns how long before the first fault a lost message may have been acknowledged.
func maxLossAge(r *contract.Risk) (age time.Duration, bounded bool) {
	switch {
	case r.Size == contract.SizeNone:
		return 0, true
	case r.Size <= contract.SizeUnreplicated:
		return lagMargin, true
	case r.Size <= contract.SizeUnflushedOnward && r.UnflushedSeconds > 0:
		window := time.Duration(r.UnflushedSeconds * float64(time.Second))
		return window + max(window/5, lagMargin), true
	}
	return 0, false
}

// effectiveRisk returns the predicted loss for a run, which may be smaller if a follower was
// promoted to leader during the fault.
func (r *prediction) effectiveRisk(promoted bool) *contract.Risk {
	if !promoted || !r.risk.UnlessPromoted {
		return &r.risk
	}
	smaller := contract.Risk{}.With(contract.Risk{Size: r.risk.Allowed, Allowed: r.risk.Allowed})
	return &smaller
}

// measureLoss measures when the lost messages were acknowledged. It returns an error for a run that
// could not have shown a loss beyond the prediction.
func (r *prediction) measureLoss(run *recorded.Run) (Service, Figures, error) {
	service, f, err := measureFault(run)
	injections := run.Events.Strikes
	if len(injections) == 0 {
		return NotMeasured, f, err
	}
	first, healed := injections[0].From, int64(0)
	for i := range injections {
		healed = max(healed, injections[i].To)
	}
	f.Promoted = slices.ContainsFunc(contract.FactsOf(run.Events).Promotions, func(p contract.Promotion) bool {
		return p.Moved && p.Done <= healed
	})
	age, _ := maxLossAge(r.effectiveRisk(f.Promoted))
	hasDurableSend := false
	for i := range run.Sends {
		s := &run.Sends[i]
		if s.Type != histories.OK || !run.Part(s.Part).FinalLog.Known {
			continue
		}
		hasDurableSend = hasDurableSend || s.Return < first-int64(age)
		if run.Lost(int32(i)) {
			f.Lost++
			f.LostBeforeMS = max(f.LostBeforeMS, (first-s.Return)/1e6)
			f.LostAfterMS = max(f.LostAfterMS, (s.Call-healed)/1e6)
		}
	}
	unread := func(p *recorded.Part) bool { return !p.FinalLog.Known && !p.Over.Is() && len(p.Sends) > 0 }
	switch {
	case err != nil:
	case len(injections) < len(r.spec.Plan.Plan.Strikes):
		err = errors.New("a fault of the scenario was not injected")
	case slices.ContainsFunc(run.Parts, unread):
		err = errors.New("a partition could not be read back")
	case !hasDurableSend:
		err = fmt.Errorf("no message was acknowledged more than %s before the fault", age)
	}
	return service, f, err
}

// describeExcessLoss says how the loss measured in c exceeds the prediction, or returns "" if it
// does not.
func (r *prediction) describeExcessLoss(c *Cell) string {
	risk := r.effectiveRisk(c.Promoted)
	age, bounded := maxLossAge(risk)
	switch {
	case c.Lost == 0:
	case risk.Size == contract.SizeNone:
		return fmt.Sprintf("predicted no loss, but %d of %d messages were lost", c.Lost, c.Acked)
	case bounded && c.LostBeforeMS > age.Milliseconds():
		return fmt.Sprintf("predicted %q, but a lost message was acknowledged %.1f s before the first fault (limit: %s)",
			risk.Loses, float64(c.LostBeforeMS)/1e3, age)
	case risk.Size < contract.SizeUnflushedOnward && c.LostAfterMS > lagMargin.Milliseconds():
		return fmt.Sprintf("predicted %q, but a lost message was sent %.1f s after the last fault was healed",
			risk.Loses, float64(c.LostAfterMS)/1e3)
	}
	return ""
}
