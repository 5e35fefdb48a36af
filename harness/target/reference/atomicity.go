package reference

import (
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/atomicity"
)

// assessTransactions reports which transaction anomalies the --set flags leave possible, for
// target.Target.Transactions. It returns nil unless a flag concerns transactions.
func assessTransactions(_ []target.Setting, flags map[string]string) (*target.Transactions, error) {
	defaults := []target.Setting{
		{Name: atomicity.Level, Value: "2", Source: target.FromDefault},
		{Name: atomicity.Verification, Value: "true", Source: target.FromDefault},
	}
	known, err := atomicity.WithFlags(defaults, flags)
	if err != nil || len(known) == len(defaults) {
		return nil, err
	}
	return atomicity.Assess(known), nil
}
