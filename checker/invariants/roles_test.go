package invariants_test

import (
	"testing"

	"github.com/assay-project/assay/checker/invariants"
)

func TestRoles(t *testing.T) {
	stories(t, "roles", run, checkedBy(t,
		invariants.PromotionTakesEffect(), invariants.OnlyLeaderWrites(), invariants.OnlyISRServes(),
		invariants.FollowerReadsMatchLeader(), invariants.AckAfterCommit(), invariants.PromotionRejectionJustified(both)))
}
