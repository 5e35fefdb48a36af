package assess_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/cli/internal/assess"
)

const txnProducer = "producer.properties\ntransactional.id=billing-${POD}\n"

// hazardLetters returns one letter each for a late EndTxn, a late write and aborted reads: P if it
// is possible, ? if it is not ruled out, and - if it is prevented.
func hazardLetters(r *assess.Risks) (letters string) {
	for _, h := range r.Transactions.Hazards {
		letters += map[string]string{"possible": "P", "not ruled out": "?", "prevented": "-"}[h.Result]
	}
	return letters
}

func TestContractAssessesTransactions(t *testing.T) {
	const (
		newest         = "target=kafka@4.4.0 "
		v2             = newest + "transaction.version=2 "
		app            = "application.properties\n"
		spring         = app + "spring.kafka.producer.transaction-id-prefix=tx-\n"
		consumer       = spring + "spring.kafka.consumer."
		noVerification = "b.properties\nnode.id=2\ntransaction.partition.verification.enable=false"
	)
	for name, c := range map[string]struct{ flags, file, want string }{
		"no transactions":     {"", safeProducer, ""},
		"empty id":            {"", safeProducer + "transactional.id=", ""},
		"at least once":       {"", safeProducer + "processing.guarantee=at_least_once", ""},
		"database isolation":  {"", springAcks + "all\nspring.batch.jdbc.isolation-level=serializable", ""},
		"nothing known":       {"", txnProducer, "???"},
		"unknown client":      {v2, txnProducer, "?-?"},
		"unknown level":       {newest + "transaction.protocol=v2", txnProducer, "?-?"},
		"level in a file":     {newest + "transaction.protocol=v2", "b.properties\nnode.id=2\ntransaction.version=2", "?-?"},
		"old client":          {v2 + "transaction.protocol=v1", txnProducer, "P-?"},
		"everything stated":   {v2 + "transaction.protocol=v2 isolation.level=read_committed", noVerification, "---"},
		"old broker":          {"target=kafka@3.9.1 transaction.protocol=v2", txnProducer, "P-?"},
		"before verification": {"target=kafka@3.5.0", txnProducer, "PP?"},
		"verification off":    {newest + "transaction.version=1", noVerification, "PP?"},
		"Streams":             {"", "s.properties\nprocessing.guarantee=exactly_once_v2", "???"},
		"Streams in Spring":   {"", app + "spring.kafka.streams.properties[processing.guarantee]=${EOS}", "???"},
		"Cloud Stream":        {"", app + "spring.cloud.stream.kafka.binder.transaction.transactionIdPrefix=t", "???"},
		"variable":            {"", "app.env\nSPRING_KAFKA_PRODUCER_TRANSACTION_ID_PREFIX=t", "???"},
		"default isolation":   {"", consumer + "group-id=g", "??P"},
		"read committed":      {"", consumer + "isolation-level=read-committed", "???"},
		"unknown isolation":   {"", consumer + "isolation-level=1", "???"},
		"state topic":         {"", topicDescription("__transaction_state", "1", "1"), "???"},
		"overridden isolation": {
			"", consumer + "properties.isolation.level=read_uncommitted\nspring.kafka.consumer.isolation-level=read_committed", "??P",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, err := evaluateContract(t, c.flags, safeBroker, c.file)
			require.NoError(t, err)
			require.Equal(t, c.want, hazardLetters(r))
			require.Contains(t, r.Transactions.Summary, "clients' protocol")
			require.Equal(t, c.want == "", r.Transactions.Log == nil)
		})
	}
	for flags, want := range map[string]string{
		"transaction.protocol=3": "want auto, v1 or v2", "target=kafka@3.9.1 transaction.version=2": "too old",
	} {
		_, err := evaluateContract(t, flags, txnProducer)
		require.ErrorContains(t, err, want)
	}
}

func TestContractEvaluatesTheTransactionLog(t *testing.T) {
	const flags = "target=kafka@4.4.0 nodes=3 min.insync.replicas=2"
	for settings, want := range map[string]string{
		"":                                    "--L-L",
		"unclean.leader.election.enable=true": "--L-L",
		"transaction.state.log.min.isr=1":     "-?L?L",
		"transaction.state.log.replication.factor=1": "-LL",
	} {
		r, err := evaluateContract(t, flags, safeBroker+settings, txnProducer)
		require.NoError(t, err)
		require.Equal(t, want, lossLetters(r.Transactions.Log), settings)
	}
	r, err := evaluateContract(t, flags, txnProducer)
	require.NoError(t, err)
	require.Equal(t, "transaction.state.log.replication.factor", r.Transactions.Log[1].Assumed[0].Name)
}
