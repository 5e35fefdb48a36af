package histories

// Outcome says whether a fault injection (a Strike) took effect. In contrast, Harm and Traits
// describe what the fault can do, and Strike.Effect is the measured result as text.
type Outcome string

// The zero Outcome means "not recorded", as in histories before format 4.
const (
	OutcomeEffective Outcome = "effective" // the fault had a measured effect
	OutcomeNoEffect  Outcome = "no-effect" // it was injected, but no effect was measured
	OutcomeSkipped   Outcome = "skipped"   // it was not injected
	OutcomeRejected  Outcome = "rejected"  // the system rejected the request, so nothing changed
	// OutcomeIndeterminate means that the nodes may or may not have been removed from their group.
	// Such an injection destroys no data.
	OutcomeIndeterminate Outcome = "indeterminate"
)

var knownOutcomes = [...]Outcome{OutcomeEffective, OutcomeNoEffect, OutcomeSkipped, OutcomeRejected, OutcomeIndeterminate}

// Refused reports whether the system rejected the fault's request.
func (s *Strike) Refused() bool { return s.Outcome == OutcomeRejected }

// Felt reports whether the fault had a measured effect, or may have changed a group's members.
func (s *Strike) Felt() bool {
	return s.Outcome == OutcomeEffective || s.Outcome == OutcomeIndeterminate
}
