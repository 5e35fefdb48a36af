package losses

import (
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
)

// exemptionOf also supports checkers that set only Why.
func exemptionOf(l *checker.Loss) contract.Exemption {
	reason := l.Reason
	if reason == "" {
		reason, _, _ = strings.Cut(l.Why, " [")
	}
	scope := strings.Trim(strings.TrimPrefix(l.Why, reason), " []")
	return contract.Exemption{Name: l.Name, Source: l.Source, Reason: reason, Scope: scope}
}
