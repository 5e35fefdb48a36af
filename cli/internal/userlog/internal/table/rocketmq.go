package table

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
)

// This file reads the objects that RocketMQ's Java and Go clients print, and identifies its queues.

const (
	// QueueSeparator joins a broker name and a queue id, which is unique only within its broker.
	QueueSeparator = "/"
	// RetryQueue is the queue of a message that is delivered again because its consumer failed.
	RetryQueue = "%RETRY%"

	sendResultPrefix = "SendResult [sendStatus="
	javaRecordPrefix = "MessageExt ["
	goRecordPrefix   = "[Message=["
)

// splitBatch fills the cells from the first message of a line, and leaves the others to
// Table.nextInBatch. It returns false if the line has no printed object from a client library.
func (l *lineParser) splitBatch(line []byte) bool {
	const minLen = 80
	if len(line) < minLen {
		return false
	}
	for _, start := range [...]string{sendResultPrefix, javaRecordPrefix, goRecordPrefix, "ConsumerRecord(", "MessageViewImpl{"} {
		if !containsAny(line, start) {
			continue
		}
		parts := bytes.Split(line, []byte(start))
		prefix, items, ids, n := parts[0], parts[1:], batchIDs{}, 0
		l.startBatch(func() (more bool) {
			var suffix []byte
			switch start {
			case sendResultPrefix:
				suffix = l.parseSendResult(items[0], &ids, n)
			case javaRecordPrefix, goRecordPrefix:
				suffix = l.parseMessageExt(items[0])
			default:
				suffix = slices.Concat([]byte(start[:len(start)-1]+" "), items[0])
				l.setCell(l.lineCol, line)
			}
			// Drop the punctuation of a label like "result=", whose value was the object.
			l.splitWords(trim(slices.Concat(bytes.TrimRight(prefix, "[=:： "), []byte(" "), suffix)))
			n++
			if len(ids.msgIDs) == 0 {
				items, n = items[1:], 0
			}
			return len(items) > 0
		})
		return true
	}
	return false
}

// batchIDs holds the remaining ids of a batch send, as comma-separated lists.
type batchIDs struct{ msgIDs, offsetMsgIDs []byte }

// fieldValue returns the value that follows a name such as "topic=" in a printed object.
func fieldValue(object []byte, names ...string) []byte {
	for _, name := range names {
		if _, value, ok := bytes.Cut(object, []byte(name)); ok {
			if end := bytes.IndexAny(value, " ]}"); end >= 0 {
				value = value[:end]
			}
			return bytes.Trim(value, ",'")
		}
	}
	return nil
}

// setByLabel stores cell in the column with the given label, unless the cell is empty or null.
func (t *Table) setByLabel(label string, cell []byte) {
	if len(cell) > 0 && string(cell) != "null" {
		t.setCell(t.ensureColumn(label), cell)
	}
}

// parseSendResult fills the cells of the nth message of a send, from 0. A batch has one result with
// all ids and the first offset. It returns the text that stands for the object.
func (l *lineParser) parseSendResult(object []byte, ids *batchIDs, n int) []byte {
	if n == 0 {
		*ids = batchIDs{fieldValue(object, " msgId=", " msgIds="), fieldValue(object, " offsetMsgId=")}
	}
	var msgID, offsetMsgID []byte
	msgID, ids.msgIDs, _ = bytes.Cut(ids.msgIDs, []byte(","))
	offsetMsgID, ids.offsetMsgIDs, _ = bytes.Cut(ids.offsetMsgIDs, []byte(","))
	status := fieldValue(object, "")
	names := [...]string{"SEND_OK", "FLUSH_DISK_TIMEOUT", "FLUSH_SLAVE_TIMEOUT", "SLAVE_NOT_AVAILABLE", "UNKNOWN_ERROR"}
	if len(status) == 1 && int(status[0]-'0') < len(names) { // Go prints the number
		status = []byte(names[status[0]-'0'])
	}
	l.setByLabel("sendStatus", status)
	l.setByLabel("msgId", msgID)
	l.setByLabel("offsetMsgId", offsetMsgID)
	for _, name := range [...]string{"topic=", "brokerName=", "queueId="} {
		l.setByLabel(name[:len(name)-1], fieldValue(object, name))
	}
	// A transactional send has no offsetMsgId, and its offset is in the queue of half messages.
	if offset, err := strconv.ParseInt(string(fieldValue(object, "queueOffset=")), 10, 64); err == nil && string(offsetMsgID) != "null" {
		l.setByLabel("queueOffset", strconv.AppendInt(nil, offset+int64(n), 10))
	}
	_, suffix, _ := bytes.Cut(object, []byte("queueOffset="))
	_, suffix, _ = bytes.Cut(suffix, []byte("]"))
	return append([]byte("SendResult "), bytes.TrimLeft(suffix, "], ")...)
}

// parseMessageExt fills the cells of a delivered message, and returns the text after it. The msgId
// column gets the id that the producer saw, which Java prints as UNIQ_KEY. Java's own msgId is the
// commit log position, which changes with each retry.
func (l *lineParser) parseMessageExt(object []byte) (suffix []byte) {
	head, body, _ := bytes.Cut(object, []byte(", body="))
	if end := bytes.LastIndex(body, []byte(", Flag=")); end >= 0 { // Go
		head = slices.Concat(head, bytes.ReplaceAll(body[end:], []byte(":"), []byte("=")))
		_, suffix, _ = bytes.Cut(body[end:], []byte("PreparedTransactionOffset="))
		body, suffix = body[:end], bytes.TrimLeft(suffix, "0123456789")
	} else {
		_, suffix, _ = bytes.Cut(body, []byte("}]"))
		body = decodeJavaBytes(body)
	}
	l.setByLabel("msgId", fieldValue(head, "UNIQ_KEY=", "ORIGIN_MESSAGE_ID=", " msgId=", " MsgId="))
	l.setByLabel("topic", fieldValue(head, "RETRY_TOPIC=", "topic="))
	l.setByLabel("body", trim(body))
	for pair := range bytes.FieldsFuncSeq(head, func(r rune) bool {
		return r == ' ' || r == ',' || r|' ' == '{' || r|' ' == '}'
	}) {
		name, value, _ := bytes.Cut(pair, []byte("="))
		switch string(name) {
		case "", "msgId", "MsgId", "OffsetMsgId", "ORIGIN_MESSAGE_ID", "toString()", "properties":
		default:
			if len(value) > 0 && string(value) != "null" {
				l.setCell(l.childColumn(&l.root, name), value)
			}
		}
	}
	return bytes.TrimLeft(suffix, "], ")
}

// decodeJavaBytes decodes the array that begins a text like "[104, 105]"; nil if there is none.
func decodeJavaBytes(text []byte) (decoded []byte) {
	text, _, _ = bytes.Cut(text, []byte("]"))
	text, ok := bytes.CutPrefix(text, []byte("["))
	for number := range bytes.SplitSeq(text, []byte(", ")) {
		n, err := strconv.Atoi(string(number))
		if err != nil || !ok {
			return nil
		}
		decoded = append(decoded, byte(n))
	}
	return decoded
}

// queueColumns has the columns that locate a RocketMQ message, in a file of any format.
type queueColumns struct{ broker, queue, offset, retries *Column }

// register records c if its label is that of a queue column.
func (q *queueColumns) register(c *Column) {
	var role **Column
	switch strings.ToLower(strings.Join(strings.FieldsFunc(c.Label, func(r rune) bool {
		return strings.ContainsRune("_- ", r)
	}), "")) {
	case "brokername", "broker":
		role = &q.broker
	case "queueid":
		role = &q.queue
	case "queueoffset", "offset":
		role = &q.offset
	case "reconsumetimes":
		role = &q.retries
	}
	if role != nil && *role == nil {
		*role = c
	}
}

// qualifyQueue adds the broker's name to a row's queue. A retry comes from the group's retry topic,
// so its queue and offset say nothing about the original message.
func (q *queueColumns) qualifyQueue(t *Table) {
	cell := func(c *Column) []byte {
		if c == nil {
			return nil
		}
		return t.Row[c.Index]
	}
	switch queue, retries := cell(q.queue), cell(q.retries); {
	case len(queue) == 0 || queue[0]-'0' >= 10 || containsAny(queue, QueueSeparator):
	case len(retries) > 0 && retries[0]-'1' < 9:
		t.Row[q.queue.Index] = []byte(RetryQueue)
		if q.offset != nil {
			t.Row[q.offset.Index] = nil
		}
	case len(cell(q.broker)) > 0:
		from := len(t.scratch)
		t.scratch = append(append(append(t.scratch, cell(q.broker)...), QueueSeparator...),
			bytes.TrimSuffix(queue, []byte(".0"))...)
		t.Row[q.queue.Index] = t.scratch[from:]
	}
}

// HasQualifiedQueues reports whether the file's queue ids may begin with a broker name and
// QueueSeparator.
func (t *Table) HasQualifiedQueues() bool { return t.queues.queue != nil && t.queues.broker != nil }
