package kafkaclient

import (
	"time"

	"github.com/assay-project/assay/histories"
)

// Options are what the harness's client obeys.
type Options struct {
	Acks         int16 // -1: all
	Idempotence  bool
	Retries      int  // see repeats
	ReadFollower bool // reads under load ask a follower
	Resend       Resend
	Linger       time.Duration // see producer.post
	Partitions   int           // of the topic that the load uses
	Variety      Variety
}

// by returns the options of a producer whose sends ask for an acknowledgement; empty: as they say
// already.
func (o Options) by(acks string) Options {
	switch acks {
	case histories.AcksLeader:
		o.Acks, o.Idempotence = 1, false
	case histories.AcksNone:
		o.Acks, o.Idempotence = 0, false
	}
	return o
}

// Resend says which idempotent producers send a batch again when its answer is lost.
type Resend uint8

// Values of Resend.
const (
	ResendNone Resend = iota
	ResendSome        // those with an odd number
	ResendAll
	// ResendBlind is all, and those without idempotence, too: as Kafka's producers were before they
	// had numbers.
	ResendBlind
)

// by says whether the producer of a number does so.
func (r Resend) by(producer int) bool {
	return r >= ResendAll || r == ResendSome && producer%2 == 1
}
