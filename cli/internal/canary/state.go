// The state that a canary (a long-running check of a cluster) persists across its restarts: its
// topic, and the acknowledged sends that it still reads back.

package canary

import (
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/env/external"
	"github.com/assay-project/assay/histories"
)

const (
	// After a restart, message values continue at least valueGap above the highest saved value,
	// because the last unacknowledged sends are not saved. They also start at or above
	// minResumedValue, which exceeds the first value of any seed.
	valueGap, minResumedValue = 100_000_000, 20_000_000_000
	// maxRecordOverhead is an upper bound on a record's size excluding its value, including the
	// batch header.
	maxRecordOverhead = 400
)

// TopicInfo is the topic that a canary checks, with the configuration under which it last wrote.
type TopicInfo struct {
	Topic     external.Topic     `json:"topic"` // zero: there is none yet
	Addrs     []string           `json:"addrs"` // of the nodes
	Nodes     int                `json:"nodes"`
	Options   map[string]string  `json:"options"`
	Retention contract.Retention `json:"retention"`
}

// ackedSend is an acknowledged send.
type ackedSend struct {
	Part    int32   `json:"partition"`
	Offsets []int64 `json:"offsets"`
	Values  []int64 `json:"values"`
	Sent    int64   `json:"sent"` // ns since 1970
	Acked   int64   `json:"acked"`
	Node    string  `json:"node,omitempty"`
	// Written is the partition's State.bytesSent when the send began.
	Written int64 `json:"written"`

	inherited bool // sent before the canary's restart
}

// State is a canary's state file. It has the acknowledged sends that the Monitor tracks, and those of
// earlier processes that the Rechecker tracks, so it is bounded. It is safe for concurrent use.
type State struct {
	// Damage describes the part of the file that could not be loaded. It is empty if the file was
	// intact.
	Damage string
	// OnWriteError is called when writing begins to fail. The next successful rewrite repairs the
	// file.
	OnWriteError func(error)

	path   string
	unlock func() error

	rewriteMu sync.Mutex // serializes all changes but appends; taken before mu

	mu        sync.Mutex // guards the rest; not held during an fsync
	header    stateHeader
	acks      []*ackedSend       // in the order of their acknowledgements
	inFlight  map[int]*ackedSend // by client
	bytesSent map[int32]int64    // by partition: an upper bound of the bytes sent so far
	file      *os.File
	failing   bool
}

// Path returns the path of the file.
func (s *State) Path() string { return s.path }

// TopicInfo returns the saved topic and its configuration.
func (s *State) TopicInfo() TopicInfo {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.header.TopicInfo
}

// SetTopicInfo saves the topic and its configuration. It discards the sends to any other topic.
func (s *State) SetTopicInfo(info TopicInfo) {
	s.update(func() {
		if info.Topic.Name != s.header.TopicInfo.Topic.Name {
			s.acks = nil
		}
		s.header.TopicInfo = info
	})
}

// LastLoss returns when a loss was last found, or the zero time.
func (s *State) LastLoss() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.header.LastLoss
}

// SetLastLoss saves the time at which a loss was last found.
func (s *State) SetLastLoss(at time.Time) { s.update(func() { s.header.LastLoss = at }) }

// ReserveValues returns the first message value for this process. Values identify messages, so it
// is above those of all earlier sends.
func (s *State) ReserveValues() (first int64) {
	s.update(func() {
		first = max(minResumedValue, s.header.MaxValue+valueGap)
		s.header.MaxValue = first
	})
	return first
}

// observe appends each acknowledgement to the file at once, so that it survives a kill.
func (s *State) observe(op *histories.Op) {
	if op.F != histories.Send {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if op.Type == histories.Invoke {
		a := &ackedSend{Part: op.Part, Values: op.Sent(), Sent: time.Now().UnixNano(), Written: s.bytesSent[op.Part]}
		s.inFlight[op.Process] = a
		s.bytesSent[op.Part] += int64(len(a.Values)) * (op.Bytes + maxRecordOverhead)
		s.header.MaxValue = max(s.header.MaxValue, slices.Max(a.Values))
		return
	}
	a := s.inFlight[op.Process]
	delete(s.inFlight, op.Process)
	a.Acked, a.Node = time.Now().UnixNano(), op.Node
	for _, m := range op.Msgs {
		a.Offsets = append(a.Offsets, m.Offset)
	}
	if a.Offsets == nil {
		a.Offsets = []int64{op.Offset}
	}
	if op.Type != histories.OK || !a.valid() || s.header.TopicInfo.Topic.Name == "" {
		return
	}
	s.acks = append(s.acks, a)
	if !s.failing {
		s.recordWriteResult(writeLine(s.file, a))
	}
}

func (a *ackedSend) valid() bool {
	return a.Part >= 0 && len(a.Values) > 0 && len(a.Offsets) == len(a.Values) && slices.Min(a.Offsets) >= 0
}

// forget removes the sends whose first value is in a set.
func (s *State) forget(values map[int64]bool) {
	s.update(func() { s.acks = slices.DeleteFunc(s.acks, func(a *ackedSend) bool { return values[a.Values[0]] }) })
}

// inheritedSends returns the sends of earlier processes, by partition.
func (s *State) inheritedSends() map[int32][]*ackedSend {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make(map[int32][]*ackedSend)
	for _, a := range s.acks {
		if a.inherited {
			all[a.Part] = append(all[a.Part], a)
		}
	}
	return all
}

// bytesSentSince bounds the bytes that the canary has sent to a partition since a send began.
func (s *State) bytesSentSince(a *ackedSend) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bytesSent[a.Part] - a.Written
}

// Failing reports whether the file lacks changes because a write has failed.
func (s *State) Failing() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failing
}

// recordWriteResult marks the state as failing after a write error, and reports the first such
// error. The caller holds mu.
func (s *State) recordWriteResult(err error) {
	if err != nil && !s.failing {
		s.failing = true
		s.OnWriteError(err)
	}
}

// update makes a change under mu, and rewrites the file.
func (s *State) update(change func()) {
	s.rewriteMu.Lock()
	defer s.rewriteMu.Unlock()
	s.mu.Lock()
	change()
	s.mu.Unlock()
	err := s.rewrite()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recordWriteResult(err)
}

// sync makes the appended lines survive a power loss.
func (s *State) sync() {
	s.rewriteMu.Lock()
	defer s.rewriteMu.Unlock()
	err := s.file.Sync()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recordWriteResult(err)
}

// Close unlocks the file, and removes it if it records neither a topic nor a loss.
func (s *State) Close() error {
	s.sync()
	err := s.file.Close()
	if s.TopicInfo().Topic.Name == "" && s.LastLoss().IsZero() {
		err = errors.Join(err, os.Remove(s.path))
	}
	return errors.Join(err, s.unlock())
}
