package protocol

import (
	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/replication/internal/grouptopics"
)

// Verdict is the result code of a fetch response. The zero value is invalid and is never sent.
type Verdict uint8

// The result codes of a fetch response.
const (
	VerdictNone     Verdict = iota
	VerdictOK               // the follower's log is a prefix of the leader's
	VerdictEpoch            // the receiver is not the leader of the request's epoch
	VerdictAhead            // the follower's log is longer than the leader's
	VerdictDiverged         // the logs differ before the follower's log end
	VerdictBusy             // the leader cannot serve fetches: it is starting, or has a disk error
	VerdictBehind           // the follower's log ends before the leader's log start
	VerdictMax      = VerdictBehind
)

// FetchRequest is a follower's fetch request. It asks for the frames after the follower's log end,
// and acknowledges those before it.
type FetchRequest struct {
	Group     int32
	Node      int32
	Config    uint64 // see Config.Fingerprint
	Session   uint64 // from the last response on this connection, or 0; only the current session's positions count
	Epoch     int32  // the follower's current epoch
	From      int64  // the follower's log end
	Chain     uint64 // the hash of the follower's log up to From
	LastEpoch int32  // the epoch of the follower's last frame
	Flushed   int64
	Joining   bool
}

// FetchResponse answers a FetchRequest. It has no frames unless Verdict is VerdictOK.
type FetchResponse struct {
	Verdict Verdict
	Epoch   int32 // the responder's current epoch
	Session uint64
	End     int64 // the leader's log end, which may be beyond Frames
	// Committed is the leader's high watermark.
	Committed int64
	Serving   bool   // the leader serves reads, so Committed covers all that it has exposed to consumers
	Frames    []byte // in the log's storage format
}

// Flushed is a follower's flush report: its log is durable up to Position.
type Flushed struct {
	Session  uint64
	Position int64
}

// The operations of control requests.
const (
	OpStatus = "status" // return the node's status
	OpRecord = "record" // persist Epoch, which fences older leaders; rejected if a higher epoch is recorded
	OpLead   = "lead"   // become the leader of Epoch, which must be assigned to the receiver
	OpMatch  = "match"  // find the newest of Boundaries that is in the leader's log
	OpHolds  = "holds"  // like OpMatch, but for any node that has recorded Epoch
	OpFetch  = "fetch"  // make the candidate catch up from Node; both have recorded Epoch
	OpStart  = "start"  // return the chunk at Offset of the log start snapshot
	OpRest   = "rest"   // a candidate's catch-up fetch from Boundaries[0]; the response is a FetchResponse
	OpTopic  = "topic"  // run a topic operation on the group's leader
)

// Request is a control request from a peer or an admin client.
type Request struct {
	Op          string               `json:"op"`
	Group       int32                `json:"group"`
	Epoch       int32                `json:"epoch,omitempty"`
	Members     []int32              `json:"members,omitempty"`     // sent with Epoch: the sender's member list, which determines the epoch's leader
	Incarnation uint64               `json:"incarnation,omitempty"` // OpLead: identifies the process that responded to OpRecord
	Node        int32                `json:"node,omitempty"`        // OpFetch: the source node
	Boundaries  []Boundary           `json:"boundaries,omitempty"`  // OpMatch, OpHolds: newest first; OpRest: the candidate's log end
	Offset      int64                `json:"offset,omitempty"`      // OpStart: in bytes
	Topic       *grouptopics.Request `json:"topic,omitempty"`
	Holds       []string             `json:"holdings,omitempty"` // OpStatus, OpRecord, OpFetch: the topics whose offsets to report
	Brief       bool                 `json:"brief,omitempty"`    // OpStatus: omit options and followers, which are expensive to decode
}

// Boundary is the end position of a frame, with the chained hash of the log up to that position.
type Boundary struct {
	Position int64  `json:"position"`
	Chain    uint64 `json:"chain"`
}

// BoundaryOf converts a commit log boundary to its wire form.
func BoundaryOf(b commitlog.Boundary) Boundary {
	return Boundary{Position: b.Position, Chain: b.Chain}
}

// MaxBoundaries is the maximum number of boundaries in an OpMatch or OpHolds request.
const MaxBoundaries = 256

// Response is the response to a control request.
type Response struct {
	Error   string                `json:"error,omitempty"`
	Refused bool                  `json:"refused,omitempty"` // with Error: a higher epoch is recorded
	Status  *Status               `json:"status,omitempty"`
	Match   int                   `json:"match"`           // OpMatch, OpHolds: index into Boundaries, -1 for none
	Start   *Boundary             `json:"start,omitempty"` // OpMatch, OpHolds: the responder's log start
	Part    *StartPart            `json:"part,omitempty"`  // OpStart
	Topic   *grouptopics.Response `json:"topic,omitempty"`
}

// StartPart is a chunk of the snapshot of the state at the log start. A follower whose log ends
// before the leader's log start installs that snapshot.
type StartPart struct {
	At    commitlog.Boundary `json:"at"`
	Size  int64              `json:"size"` // the size of the whole snapshot, in bytes
	Bytes []byte             `json:"bytes"`
}
