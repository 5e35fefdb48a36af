// Package disktrace defines, stores and indexes the trace of a run's disks: when each file was written,
// synced, truncated, renamed and deleted, and which of assay's messages each write contained. The harness
// records it, so it needs no help from the server. The package checks nothing.
//
// A trace is text, with one record per line. The records of one node are in order of time.
//
//	TIME NODE KIND FILE [NUMBER... | "TEXT"]
package disktrace

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
)

// FileName is the name of the trace in a run directory.
const FileName = "disks.trace"

// formatVersion is the version of the format that this package writes and reads.
const formatVersion = 1

// Kind says what a Record describes.
type Kind uint8

// The kinds of record. The first three concern the whole trace, and have no node.
const (
	kindBegin Kind = iota // Numbers are the format version, and the clock error in ns
	kindLost              // Text says why the trace could not be recorded
	kindEnd               // Numbers has the count of the records before it

	KindOpen  // a process begins to record the disk; file numbers start again
	KindAlive // it is still recording
	KindClose // nothing reaches the disk until the next KindOpen
	// KindReset is a power loss or a wipe. Each unsynced write is now either lost or durable.
	KindReset
	KindBlind  // Text says why some syncs of this node cannot be observed
	KindFile   // Text is the path of File, which is the next unused number, from 1
	KindWrite  // Numbers are the values of the messages that a write to File contained
	KindMapped // like KindWrite, for pages that a process had changed earlier through mmap
	// KindSync means that the writes to File became durable. If there is a number, that many of the
	// latest writes came too late for it.
	KindSync
	KindSyncFailed // like KindSync, but no later sync need make those writes durable
	KindSyncDir    // a change to a directory became durable
	// KindSyncRange means that a range of File became durable, as after a write with O_DSYNC. Numbers
	// selects the file's unsynced writes that overlap the range: 0 is the latest, 1 the one before it.
	KindSyncRange
	KindTruncate  // the node shortened File; Numbers are the values of the messages that this removed
	KindOverwrite // Numbers are the values of the messages that the preceding write to File replaced
	KindDelete    // the node removed the last name of File
	KindRename    // Text is the new path of File. It can also follow a power loss that undid a rename or a deletion.
	KindStep      // Text is a Step that the server has completed
	// KindBusy means that requests may have taken most of the time since the last KindAlive or KindOpen, without
	// any fault. Text is the path on which they spent the most.
	KindBusy
)

var kindNames = [...]string{
	"begin", "lost", "end", "open", "alive", "close", "reset", "blind", "file", "write", "mapped", "sync", "sync-failed",
	"sync-dir", "sync-range", "truncate", "overwrite", "delete", "rename", "step", "busy",
}

// noNode stands for an empty Record.Node.
const noNode = "-"

// Record is one line of a trace.
type Record struct {
	Time    int64 // ns
	Node    string
	Kind    Kind
	File    int32 // 0 if the record concerns no file
	Numbers []int64
	Text    string
}

// Append appends the record's line, including its newline.
func (r *Record) Append(b []byte) []byte {
	b = append(strconv.AppendInt(b, r.Time, 10), ' ')
	if r.Node == "" {
		b = append(b, noNode...)
	}
	b = append(append(b, r.Node...), ' ')
	b = append(append(b, kindNames[r.Kind]...), ' ')
	b = strconv.AppendInt(b, int64(r.File), 10)
	for _, n := range r.Numbers {
		b = strconv.AppendInt(append(b, ' '), n, 10)
	}
	if r.Text != "" {
		b = strconv.AppendQuote(append(b, ' '), r.Text)
	}
	return append(b, '\n')
}

// parse reads a line without its newline. It reuses r's memory.
func (r *Record) parse(line []byte) error {
	at, line := cutField(line)
	node, line := cutField(line)
	name, line := cutField(line)
	file, line := cutField(line)
	kind := slices.Index(kindNames[:], string(name))
	if kind < 0 {
		return fmt.Errorf("unknown kind of record %.20q", name)
	}
	time, timeErr := strconv.ParseInt(string(at), 10, 64)
	number, fileErr := strconv.ParseInt(string(file), 10, 32)
	if timeErr != nil || fileErr != nil {
		return errors.New("bad time or file number")
	}
	if r.Node != string(node) {
		r.Node = string(node)
	}
	r.Time, r.Kind, r.File = time, Kind(kind), int32(number)
	return r.parseArguments(line)
}

func (r *Record) parseArguments(rest []byte) (err error) {
	r.Numbers, r.Text = r.Numbers[:0], ""
	if bytes.HasPrefix(rest, []byte{'"'}) {
		r.Text, err = strconv.Unquote(string(rest))
		return err
	}
	for len(rest) > 0 {
		var field []byte
		field, rest = cutField(rest)
		n, err := strconv.ParseInt(string(field), 10, 64)
		if err != nil {
			return fmt.Errorf("bad number %.20q", field)
		}
		r.Numbers = append(r.Numbers, n)
	}
	return nil
}

func cutField(line []byte) (field, rest []byte) {
	if i := bytes.IndexByte(line, ' '); i >= 0 {
		return line[:i], line[i+1:]
	}
	return line, nil
}
