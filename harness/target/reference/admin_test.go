package reference

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
)

// A follower has caught up when it has all that its leader's log held at one moment, whether that
// was committed or not.
func TestCaughtUpMeansTheLeadersEnd(t *testing.T) {
	leader := protocol.Status{
		Node: 1, Role: protocol.RoleLeader, Epoch: 4, End: 900, Committed: 700,
		Followers: []protocol.FollowerStatus{{Node: 2, Matched: true}, {Node: 3}},
	}
	follower := func(node int32, epoch int32, end int64) protocol.Status {
		return protocol.Status{Node: node, Role: protocol.RoleFollower, Leader: 1, Epoch: epoch, End: end}
	}
	for _, c := range []struct {
		name     string
		follower protocol.Status
		later    int64 // its end when it is asked again
		want     string
	}{
		{"it has everything", follower(2, 4, 900), 0, ""},
		{"it has what is committed only", follower(2, 4, 700), 700, "it has 700 of its leader's 900 bytes"},
		{"it had less when it was asked first", follower(2, 4, 880), 910, ""},
		{"its leader does not know it", follower(3, 4, 900), 900, "its leader n1 has not heard from it"},
		{"its leader has moved on", follower(2, 3, 900), 900, "its leader n1 is leader in epoch 4"},
	} {
		why, trails := lacking(c.follower, leader, func() int64 { return c.later })
		require.Equal(t, c.want, why, c.name)
		require.Equal(t, strings.HasSuffix(why, "bytes"), trails, c.name)
	}
}
