package configfile

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTransactionsImplyAllAcks(t *testing.T) {
	for _, c := range []struct{ key, value, want string }{
		{KeyGuarantee, "exactly_once_v2", "all"},
		{KeyGuarantee, "at_least_once", ""},
		{KeyTransactionalID, "billing", "all"},
		{KeyTransactionalID, "", ""},
		{KeyTransactionalID, "{{ id }}", ""},
	} {
		acks, _ := last(transactionalAcks([]entry{{c.key, Value{Text: c.value}}}), keyAcks)
		require.Equal(t, c.want, acks.Text, c)
	}
}
