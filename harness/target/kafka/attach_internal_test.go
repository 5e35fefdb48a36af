package kafka

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/cluster"
	"github.com/assay-project/assay/harness/target"
)

func TestARunReadsTheInternalTopicsThatItUses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Nodes(3), cluster.Set(optInSync, "2"))
		read := func(r target.Remote) []string {
			r.Bootstrap, r.Dial = c.Brokers(), c.Dial
			a, _ := attachRun(t, r)
			defer a.Close()
			s, err := a.Settings(t.Context())
			require.NoError(t, err)
			return []string{
				s["__consumer_offsets/"+optReplicas], s["__transaction_state/"+optReplicas], s["__transaction_state/"+optInSync],
			}
		}
		require.Equal(t, []string{"3", "3", "2"}, read(target.Remote{Topic: "a", Group: "a", Transactional: true}))
		require.Equal(t, []string{"3", "", ""}, read(target.Remote{Topic: "b", Group: "b"}))
		require.Equal(t, []string{"", "", ""}, read(target.Remote{Topic: "c"}))
	})
}

func TestInternalSettingsNeedEveryReplica(t *testing.T) {
	minISR := func(n string) described {
		return described{values: map[string]target.Setting{
			optInSync: {Value: n}, optUnclean: {Value: "false"}, optFlush: {Value: neverFlush},
		}}
	}
	read := func(second described) map[string]string {
		u := &auditor{brokers: map[int32]*brokerConfigs{
			1: {topics: map[string]described{"t": minISR("2")}}, 2: {topics: map[string]described{"t": second}},
		}}
		return u.replicationOf(&kmsg.MetadataResponseTopic{
			Topic: new("t"), Partitions: []kmsg.MetadataResponseTopicPartition{{Replicas: []int32{1, 2}}},
		})
	}
	require.Equal(t, "1", read(minISR("1"))["t/"+optInSync])
	require.Empty(t, read(described{err: kerr.TopicAuthorizationFailed}))
	require.Empty(t, read(described{}))
}
