package histories

// The values of Op.Acks in a Dequeue, which tell the consumer how to acknowledge the delivered
// message. A client that ignores them acknowledges at once.
const (
	AcksHold = "hold" // wait before acknowledging the delivery
	// AcksAbandon asks the client not to acknowledge the delivery. The op then completes with the
	// type Weak and CodeAbandoned, and the system must deliver the message again.
	AcksAbandon = "abandon"
	// AcksHoldAbandon asks the client to wait, and then to abandon the delivery.
	AcksHoldAbandon = "hold-abandon"
)

// Holds reports whether op is a dequeue whose client is to keep the delivery for a while.
func (op *Op) Holds() bool { return op.Acks == AcksHold || op.Acks == AcksHoldAbandon }

// Abandons reports whether op is a dequeue whose client is not to acknowledge the delivery.
func (op *Op) Abandons() bool { return op.Acks == AcksAbandon || op.Acks == AcksHoldAbandon }

// CodeAbandoned marks a delivery that the client has certainly not acknowledged.
const CodeAbandoned Code = "abandoned"

// CodeUnconfirmed marks a dequeue whose protocol has no response to the acknowledgement of its delivery,
// or, if it got no message, to its subscription. The op has the type Weak, but nothing went wrong.
const CodeUnconfirmed Code = "unconfirmed"

// The notes around a period in which the consumers of a queue are disconnected on purpose.
const (
	// NoteConsumersOffline records that every consumer has closed its connection. No dequeue is in
	// progress, and none is invoked before the next NoteConsumersOnline.
	NoteConsumersOffline = "consumers-offline"
	// NoteConsumersOnline records that consumers may connect again.
	NoteConsumersOnline = "consumers-online"
)

// OfflinePeriod is a period in which the consumers of a queue were disconnected on purpose.
type OfflinePeriod struct {
	From, To int64 // in ns; To is Never if the history ends first
}

// Contains reports whether a time, in ns, is within the period.
func (p OfflinePeriod) Contains(time int64) bool { return p.From <= time && time <= p.To }

// OfflinePeriods returns the periods in which the consumers were disconnected on purpose, in order.
func (e *Events) OfflinePeriods() (periods []OfflinePeriod) {
	for i := range e.Notes {
		switch n := &e.Notes[i]; {
		case n.Note == NoteConsumersOffline:
			periods = append(periods, OfflinePeriod{From: n.Time, To: Never})
		case n.Note == NoteConsumersOnline && len(periods) > 0:
			periods[len(periods)-1].To = n.Time
		}
	}
	return periods
}
