// This file classifies the writes to a disk, to distinguish a data directory from one with only
// server logs and pid files.

package powerfs

import "bytes"

// Usage summarizes the writes to a disk. Power losses and wipes do not reset it.
type Usage struct {
	Written  int64 // bytes
	Messages bool  // a write contained a message from an assay client
	Binary   bool  // a write contained a zero byte
	Synced   bool  // a file was synced
}

// Plus returns the sum of two usages.
func (u Usage) Plus(o Usage) Usage {
	return Usage{u.Written + o.Written, u.Messages || o.Messages, u.Binary || o.Binary, u.Synced || o.Synced}
}

// MinBytesPerOp is the size of a message's checksum, which no encoding can compress.
const MinBytesPerOp = 4

// MayHold reports whether the disk may hold the messages of ops successful client operations. That
// is true if a write contained a recognizable message. Compressed or encrypted messages cannot be
// recognized, so it is also true if enough bytes were written, unless they were all unsynced text,
// like a server's diagnostic log.
func (u Usage) MayHold(ops int64) bool {
	return u.Messages || (u.Binary || u.Synced) && u.Written >= MinBytesPerOp*ops
}

// Record adds one write to the summary, except for Messages.
func (u *Usage) Record(data []byte) {
	u.Written += int64(len(data))
	u.Binary = u.Binary || bytes.IndexByte(data, 0) >= 0
}
