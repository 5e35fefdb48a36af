package kafka

import (
	"strconv"
	"strings"

	"github.com/assay-project/assay/checker/contract"
)

// keyRetentionCheck sets how often retention is applied. It does not affect what may be removed.
const keyRetentionCheck = "log.retention.check.interval.ms"

// retention returns the removals that the passthrough properties allow. A topic's size limit is
// checked if it is the only limit. With any other, every removal is allowed.
func (s *settings) retention() contract.Retention {
	limits := 0
	for key := range s.passthrough {
		if key != keyRetentionCheck && strings.HasPrefix(strings.TrimPrefix(key, "log."), "retention.") {
			limits++
		}
	}
	bytes, err := strconv.ParseInt(s.passthrough[optRetentionBytes], 10, 64)
	if err != nil || limits > 1 {
		return contract.Retention{Removes: limits > 0}
	}
	r := contract.Retention{Removes: true, Bytes: bytes, Age: -1}
	if !s.client.Idempotence {
		r.Repeats = s.client.Retries
	}
	return r
}
