package options

import (
	"fmt"
	"math"
	"time"

	"github.com/assay-project/assay/broker/partitions"
)

// Transactions has the options of every mode that concern transactions. Their names are Kafka's.
type Transactions struct {
	Version      int16         // level of the transaction.version feature
	MaxTimeout   time.Duration // the longest transaction timeout that a producer may request
	IDExpiration time.Duration // of transactional ids without a transaction
	Verify       bool          // leaders verify the transactional writes of old clients
	Shards       int32         // partitions of the internal topic
}

// Names of these options.
const (
	txnMaxTimeout   = "transaction.max.timeout.ms"
	txnVerification = "transaction.partition.verification.enable"
	txnPartitions   = "transaction.state.log.num.partitions"
	txnVersion      = "transaction.version"
	txnIDExpiration = "transactional.id.expiration.ms"
)

// transactionsTable describes these options. Their defaults are Kafka's, except for the number of
// partitions.
func transactionsTable() []Option {
	ms := fmt.Sprintf("1 to %d", math.MaxInt32)
	return []Option{
		{Name: txnMaxTimeout, Default: "900000", Allowed: ms, Doc: "maximum transaction timeout that a producer may request"},
		{Name: txnVerification, Default: "true", Allowed: "true or false", Doc: "leaders reject transactional writes " +
			"outside an ongoing transaction, which would block read_committed consumers"},
		{Name: txnPartitions, Default: "4", Allowed: fmt.Sprintf("1 to %d", partitions.MaxPartitions), Doc: "partitions of " +
			"__transaction_state, whose leaders coordinate the transactions"},
		{Name: txnVersion, Default: "2", Allowed: "0 to 2", Doc: "transaction protocol offered to clients; " +
			"with 2, each transaction has its own producer epoch (KIP-890)"},
		{Name: txnIDExpiration, Default: "604800000", Allowed: ms, Doc: "a transactional id expires when it is unused for this long"},
	}
}

// transactions reads these options.
func (r *Reader) transactions() Transactions {
	return Transactions{
		Version: int16(r.Number(txnVersion, 0, 2)), Verify: r.Bool(txnVerification),
		MaxTimeout: r.Millis(txnMaxTimeout, 1, math.MaxInt32), IDExpiration: r.Millis(txnIDExpiration, 1, math.MaxInt32),
		Shards: int32(r.Number(txnPartitions, 1, partitions.MaxPartitions)),
	}
}
