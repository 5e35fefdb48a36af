package grouped

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/settings"
)

// older is the leader of a group that knows two settings only, as the first release does.
type older struct{ *node }

func (o older) Ask(ctx context.Context, leader, group int32, r Request) (Answer, error) {
	if _, new := r.Set[settings.MaxMessageBytes]; new && leader == 1 {
		return Answer{Error: "unknown setting", Code: kerr.InvalidConfig.Code}, nil
	}
	return o.node.Ask(ctx, leader, group, r)
}

// During an upgrade, a topic is whole in every group, and the client learns that a setting is not.
func TestSettingsThatAnOlderLeaderDoesNotKnow(t *testing.T) {
	ctx := context.Background()
	all := cluster(3)
	all[0].topics.Cluster = older{all[0]}
	configs := map[string]string{settings.MaxMessageBytes: "5", settings.RetentionMS: "7"}
	_, created, err := all[0].topics.CreateTopic(ctx, replication.TopicSpec{Name: "t", Partitions: 6, Configs: configs})
	require.True(t, created)
	require.ErrorIs(t, err, kerr.InvalidConfig)
	require.ErrorContains(t, err, "older version")
	require.Equal(t, map[string]string{settings.RetentionMS: "7"}, all[1].machine.TopicByName("t").Configs)
	require.Equal(t, configs, all[2].machine.TopicByName("t").Configs)

	all[0].topics.Cluster = all[0] // it was upgraded
	require.NoError(t, all[0].topics.ConfigureTopic(ctx, "t", replication.Settings{}))
	require.Equal(t, configs, all[1].machine.TopicByName("t").Configs)
}

func TestSegmentBytesIsTheSmallest(t *testing.T) {
	ctx := context.Background()
	n := cluster(1)[0]
	for name, size := range map[string]string{"a": "2000000", "b": "3000000", "c": "70000000"} {
		_, _, err := n.topics.CreateTopic(ctx, replication.TopicSpec{Name: name, Partitions: 1, Configs: map[string]string{settings.SegmentBytes: size}})
		require.NoError(t, err)
	}
	require.EqualValues(t, 2000000, SegmentBytes(n.machine, 64<<20))
	require.EqualValues(t, 4096, SegmentBytes(n.machine, 4096))
	require.EqualValues(t, 4096, SegmentBytes(partitions.New(0, 1), 4096))
}
