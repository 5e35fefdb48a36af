package options

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/broker/records"
)

// Server holds the client-facing options, which all modes share. The option names and defaults are
// Kafka's.
type Server struct {
	RequestBytes int           // maximum request size
	BatchBytes   int           // maximum record batch size
	Ahead        time.Duration // how far ahead of the node's clock a record's timestamp may be
	Consumers    Consumers
	Transactions Transactions
}

// The names, bounds and defaults of the server options.
const (
	optBatchBytes        = "message.max.bytes"
	optTimestampAfterMax = "message.timestamp.after.max.ms"
	optRequestBytes      = "socket.request.max.bytes"
	minRequestBytes      = 1 << 20
	maxRequestBytes      = 256 << 20
	defaultRequestBytes  = 100 << 20
	maxDurationMillis    = 9223372036854
)

// ServerTable describes the options in Server and the preset, sorted by name.
func ServerTable() []Option {
	all := slices.Concat(consumersTable(), transactionsTable(), []Option{
		presetOption(),
		{Name: optBatchBytes, Default: strconv.Itoa(records.DefaultBatchBytes), Allowed: fmt.Sprintf("1 to %d", records.MostBatchBytes), Doc: "size of the largest record batch that a producer may send, unless its topic has max.message.bytes"},
		{Name: optTimestampAfterMax, Default: "3600000", Allowed: fmt.Sprintf("0 to %d",
			maxDurationMillis), Doc: "how far a record's timestamp " +
			"may be ahead of the node's clock; topics can override it"},
		{Name: optRequestBytes, Default: strconv.Itoa(defaultRequestBytes), Allowed: fmt.Sprintf("%d to %d", minRequestBytes, maxRequestBytes), Doc: "maximum size of a Produce request; a node buffers at most twice this amount of incoming requests"},
	})
	slices.SortFunc(all, func(a, b Option) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// Server parses the options in ServerTable.
func (r *Reader) Server() Server {
	r.OneOf(Preset, PresetDurable, PresetVendor)
	return Server{
		RequestBytes: r.Number(optRequestBytes, minRequestBytes, maxRequestBytes),
		BatchBytes:   r.Number(optBatchBytes, 1, records.MostBatchBytes),
		Ahead:        r.Millis(optTimestampAfterMax, 0, maxDurationMillis),
		Consumers:    r.readConsumers(),
		Transactions: r.readTransactions(),
	}
}
