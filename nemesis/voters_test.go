package nemesis

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
)

type withObservers struct {
	*fakecluster.Cluster
	harness.Deployment
}

func (withObservers) Helpers() []harness.NodeID   { return nil }
func (withObservers) NonVoters() []harness.NodeID { return []harness.NodeID{"n2", "n4"} }

func TestMajorityIsOneOfVoters(t *testing.T) {
	c := withObservers{Cluster: fakecluster.New(fakecluster.Options{}, 4)}
	for role, want := range map[string][]harness.NodeID{RoleMajority: {"n1", "n3"}, RoleAll: c.Nodes()} {
		nodes, err := newNodes().selectNodes(t.Context(), c, harness.Strike{}, role, func(harness.NodeID) bool { return true })
		require.NoError(t, err)
		require.Equal(t, want, nodes, role)
	}
}
