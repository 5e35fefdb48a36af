package options

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/broker/records"
)

// Server has the options of every mode that say what a node takes from clients. Their names and
// defaults are Kafka's.
type Server struct {
	RequestBytes int           // the largest request
	BatchBytes   int           // the largest record batch
	Ahead        time.Duration // how far ahead of the node's clock a record's timestamp may be
	Consumers    Consumers
	Transactions Transactions
}

// Names, bounds and defaults of these options.
const (
	batchBytes     = "message.max.bytes"
	maxAhead       = "message.timestamp.after.max.ms"
	requestBytes   = "socket.request.max.bytes"
	leastRequest   = 1 << 20
	mostRequest    = 256 << 20
	defaultRequest = 100 << 20
	mostMS         = 9223372036854
)

// ServerTable describes these options, sorted by name.
func ServerTable() []Option {
	all := slices.Concat(consumersTable(), transactionsTable(), []Option{
		{Name: batchBytes, Default: strconv.Itoa(records.DefaultBatchBytes), Allowed: fmt.Sprintf("1 to %d", records.MostBatchBytes), Doc: "size of the largest record batch that a producer may send, unless its topic has max.message.bytes"},
		{Name: maxAhead, Default: "3600000", Allowed: fmt.Sprintf("0 to %d", mostMS), Doc: "how far a record's timestamp " +
			"may be ahead of the node's clock; topics can override it"},
		{Name: requestBytes, Default: strconv.Itoa(defaultRequest), Allowed: fmt.Sprintf("%d to %d", leastRequest, mostRequest), Doc: "maximum size of a Produce request; a node buffers at most twice this amount of incoming requests"},
	})
	slices.SortFunc(all, func(a, b Option) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// Server reads these options.
func (r *Reader) Server() Server {
	return Server{
		RequestBytes: r.Number(requestBytes, leastRequest, mostRequest),
		BatchBytes:   r.Number(batchBytes, 1, records.MostBatchBytes),
		Ahead:        r.Millis(maxAhead, 0, mostMS),
		Consumers:    r.consumers(),
		Transactions: r.transactions(),
	}
}
