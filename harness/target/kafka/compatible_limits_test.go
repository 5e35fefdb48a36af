package kafka

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/assay-project/assay/harness/target/internal/kafkaclient"
)

func TestLimitsOfKafkaReleases(t *testing.T) {
	limits := func(release string, features kmsg.ApiVersionsResponse) (all []string) {
		v := make(kafkaclient.Versions)
		kversion.FromString(release).EachMaxKeyVersion(func(key, version int16) { v[kmsg.Key(key)] = version })
		for _, l := range limitsOf(v, &features) {
			all = append(all, strings.Join(l.Workloads, ",")+" "+l.Option+"="+l.Fallback)
		}
		return all
	}
	var features kmsg.ApiVersionsResponse
	classic := []string{"group,txn protocol=cooperative"}
	require.Equal(t, []string{"txn trims=false", "txn =", "group =", "txn members=0"}, limits("2.2", features))
	require.Equal(t, classic, limits("2.8", features))
	require.Equal(t, classic, limits("3.9", features))
	require.Empty(t, limits("4.0", features))
	features.SupportedFeatures = []kmsg.ApiVersionsResponseSupportedFeature{{Name: "group.version"}}
	require.Equal(t, classic, limits("4.0", features))
	features.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{{Name: "group.version", MaxVersionLevel: 1}}
	require.Empty(t, limits("4.0", features))
}
