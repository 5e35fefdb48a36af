package invariants_test

import (
	"testing"

	"github.com/assay-project/assay/checker/invariants"
)

func TestRoles(t *testing.T) {
	stories(t, "roles", run, judgedBy(t,
		invariants.Promoted(), invariants.Writes(), invariants.ServesInSync(), invariants.Follows(), invariants.Acknowledged(), invariants.Refused(both)))
}
