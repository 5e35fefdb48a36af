package rocketmq

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/rocketmq/remoting"
)

// The canary's topic is on the groups n1 and n3, each with one broker of the same name.
func TestCanaryResumesOnItsSavedBrokerGroups(t *testing.T) {
	for name, c := range map[string]struct {
		registered, routed, lacksTopic string
		want                           error
	}{
		"unchanged":            {"n1 n3", "n1 n3", "", nil},
		"a group was added":    {"n1 n2 n3", "n1 n2 n3", "", nil},
		"a group is down":      {"n3", "n3", "", target.ErrUnavailable},
		"all groups are down":  {"", "", "", target.ErrUnavailable},
		"the route is missing": {"n1 n3", "", "", target.ErrUnavailable},
		"one down, one wiped":  {"n1", "", "n1", target.ErrUnavailable},
		"a group was wiped":    {"n1 n3", "n1", "n3", target.MissingPartitionsError{1, 3}},
		"the topic is deleted": {"n1 n3", "", "n1 n3", target.ErrNoTopic},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFakeNet(0, 0, 0)
			f.servers["n2"].config, f.servers["n3"].config = f.servers["n1"].config, f.servers["n1"].config
			f.servers["n1"].queueEnd, f.servers["n3"].queueEnd = 10, 30
			for n := range strings.FieldsSeq(c.lacksTopic) {
				f.servers[n].responses[remoting.CodePull] = &command{Code: codeNoTopic}
			}
			listGroups := func(document, entry, groups string) *command {
				var entries []string
				for n := range strings.FieldsSeq(groups) {
					entries = append(entries, fmt.Sprintf(entry, n))
				}
				return &command{Body: fmt.Appendf(nil, document, strings.Join(entries, ","))}
			}
			f.servers["s1"] = &fakeServer{responses: map[int]*command{
				reqClusterInfo: listGroups(`{"brokerAddrTable":{%s}}`, `%q:{"brokerAddrs":{0:%[1]q}}`, c.registered),
				reqRoute:       listGroups(`{"queueDatas":[%s]}`, `{"brokerName":%q,"readQueueNums":2,"writeQueueNums":2}`, c.routed),
			}}
			a, err := attach(t.Context(), target.Config{Mode: ModeMasterSlave},
				target.Remote{Bootstrap: []string{"s1"}, Topic: "assay-x", Existing: true, SavedTopicID: "n1,n3", Dial: f.dial})
			require.NoError(t, err)
			found, err := a.Inspect(t.Context())
			if target.IsUnavailable(c.want) {
				require.ErrorIs(t, err, c.want)
				return
			}
			require.Equal(t, c.want, err)
			if err == nil {
				require.Equal(t, []int64{10, 30, 10, 30}, found.Ends)
				require.Equal(t, "n1,n3", a.TopicID())
			}
		})
	}
}
