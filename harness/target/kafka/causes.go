package kafka

import (
	"fmt"
	"regexp"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target"
)

// remedies is target.Target.Remedies.
func remedies(c target.Config) contract.Remedies {
	r := contract.Remedies{
		Flush:    []string{optFlush + "=1"},
		Ack:      []string{optAcks + "=all"},
		Election: []string{optUnclean + "=false"},
	}
	if c.Options[optInSync] == "1" {
		r.MinISR = []string{optInSync + "=2"}
	}
	return r
}

// logPatterns is target.Target.LogPatterns.
func logPatterns(q target.LogQuery) []*regexp.Regexp {
	topic := `[^_\s]\S*` // any but an internal one
	if q.Topic != "" {
		topic = regexp.QuoteMeta(q.Topic) + `(\.\d+)?` // see settings.topics
	}
	return []*regexp.Regexp{regexp.MustCompile(fmt.Sprintf(`Leader %s-%d .*starts at leader epoch`, topic, q.Index))}
}
