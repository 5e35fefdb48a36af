package configfile

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target/atomicity"
)

func TestTransactionsImplyAllAcks(t *testing.T) {
	for _, c := range []struct{ key, value, want string }{
		{atomicity.KeyGuarantee, "exactly_once_v2", "all"},
		{atomicity.KeyGuarantee, "at_least_once", ""},
		{atomicity.KeyTransactionalID, "billing", "all"},
		{atomicity.KeyTransactionalID, "", ""},
		{atomicity.KeyTransactionalID, "{{ id }}", ""},
	} {
		acks, _ := lookup(transactionalAcks([]entry{{c.key, Value{Text: c.value}}}), keyAcks)
		require.Equal(t, c.want, acks.Text, c)
	}
}
