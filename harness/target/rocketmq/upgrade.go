package rocketmq

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness"
)

// reportedVersion returns a broker's version, which it writes as V5_3_3. Name servers report none.
func (s *system) reportedVersion(ctx context.Context, n harness.NodeID) (string, error) {
	if slices.Contains(s.nameServers, n) {
		return "", harness.ErrUnsupported
	}
	response, err := dialer{dial: s.at.Dial}.call(ctx, s.firstPort(n), command{Code: reqRuntimeInfo})
	if err != nil {
		return "", err
	}
	var info struct{ Table fields }
	err = json.Unmarshal(response.Body, &info)
	return strings.ReplaceAll(strings.TrimPrefix(info.Table["brokerVersionDesc"], "V"), "_", "."), err
}
