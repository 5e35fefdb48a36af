package table

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file reads the output of Kafka's console consumer, and of its verifiable clients.

// consoleLayout is the layout of a console consumer that was given a key.separator.
type consoleLayout struct {
	sep    []byte
	fields int // the number of unlabeled fields before the value: the headers and the key
}

// tryConsole selects the console consumer's layout if most lines match it, and reports whether it
// did.
func (t *Table) tryConsole(lines [][]byte) bool {
	start := regexp.MustCompile(`^(?:(?:CreateTime|LogAppendTime|Partition|Offset):-?\d+|NO_TIMESTAMP)([^\pL\d{\["]+)`)
	c, matches, others := &consoleLayout{fields: 2}, 0, 0
	for _, line := range lines {
		if m := start.FindSubmatch(line); m != nil {
			matches++
			if c.sep == nil || len(m[1]) < len(c.sep) {
				c.sep = bytes.Clone(m[1])
			}
			_, rest := c.cutLabeledFields(line)
			if rest, _, _ = bytes.Cut(rest, []byte("{")); hasPrefix(bytes.ToLower(rest), "key:", "value:") {
				return false // an application's own labels
			}
			if headers, _, _ := bytes.Cut(rest, c.sep); !containsAny(headers, "NO_HEADERS", ":") {
				c.fields = min(c.fields, 1)
			}
			c.fields = min(c.fields, bytes.Count(rest, c.sep))
		} else if !isCommentOrBlank(line) {
			others++
		}
	}
	if matches <= others || len(trim(c.sep)) == 0 || c.sep[0] == '\t' {
		return false
	}
	t.useLineParser().console = c
	return true
}

// cutLabeledFields splits off the labelled fields, and puts tabs after them.
func (c *consoleLayout) cutLabeledFields(line []byte) (labelled, rest []byte) {
	for hasPrefix(line, "CreateTime:", "LogAppendTime:", "NO_TIMESTAMP", "Partition:", "Offset:", "Delivery:", "Epoch:") {
		from := len("NO_TIMESTAMP")
		if line[0] != 'N' {
			from = bytes.IndexByte(line, ':') + 1
		}
		value, after, _ := bytes.Cut(line[from:], c.sep)
		labelled, line = append(append(labelled, line[:from+len(value)]...), '\t'), after
	}
	return labelled, line
}

// withTabs rewrites a line to use the default separator, a tab.
func (c *consoleLayout) withTabs(t *Table, line []byte) []byte {
	labelled, rest := c.cutLabeledFields(line)
	if labelled == nil {
		return line
	}
	if c.fields > 0 {
		t.setByLabel("key and value", rest) // the value may contain the separator and have no key
	}
	return append(labelled, bytes.Replace(rest, c.sep, []byte("\t"), c.fields)...)
}

// maxPollRecords bounds the records of one partition in one poll.
const maxPollRecords = 1_000_000

// verifiableParser reads the events of kafka-verifiable-producer and kafka-verifiable-consumer.
type verifiableParser struct {
	*Table
	verbose bool // the current poll has listed its records
}

// eventName returns the "name" field of a verifiable client's event.
func eventName(line []byte) []byte {
	_, name, _ := bytes.Cut(line, []byte(`"name":`))
	name, _, _ = bytes.Cut(bytes.TrimLeft(name, ` "`), []byte(`"`))
	return name
}

func isVerifiable(lines [][]byte) bool {
	return slices.ContainsFunc(lines, func(line []byte) bool {
		return hasPrefix(eventName(line), "producer_send_", "records_consumed", "record_data", "startup_complete")
	})
}

// consumeSummaryEvent consumes the next JSON value if it is an event about anything but a single
// record. row reports that the event has filled a row.
func (v *verifiableParser) consumeSummaryEvent() (consumed, row bool, err error) {
	s := jsonScanner{t: v.Table, b: v.in.rest}
	if line, _, _ := bytes.Cut(s.b, []byte("\n")); hasPrefix(eventName(line), "producer_send_", "record_data") {
		v.verbose = v.verbose || hasPrefix(eventName(line), "record_data")
		return false, false, nil
	}
	for !s.parseObject(nil, 0) {
		if s.pos < len(s.b) || !v.in.fill() {
			return false, false, nil
		}
		s = jsonScanner{t: v.Table, b: v.in.rest}
	}
	switch name := string(eventName(s.b[:s.pos])); name {
	case "records_consumed":
		if !v.verbose {
			row, err = v.expandPoll(s.b[:s.pos])
		}
		v.verbose = false
	case "startup_complete", "shutdown_requested", "shutdown_complete", "tool_data",
		"partitions_assigned", "partitions_revoked", "offsets_committed":
	default:
		v.verbose = v.verbose || name == "record_data"
		return false, false, nil
	}
	v.in.rest, v.in.lines = s.b[s.pos:], v.in.lines+s.lines
	return true, row, err
}

// expandPoll produces one row for each offset in the ranges of a records_consumed event.
func (v *verifiableParser) expandPoll(text []byte) (bool, error) {
	var event struct {
		Timestamp  json.RawMessage
		Partitions []struct {
			Topic                                  string
			Partition, Count, MinOffset, MaxOffset int64
		}
	}
	if err := json.Unmarshal(text, &event); err != nil {
		return false, v.errorf("is not a records_consumed event: %v", err)
	}
	ranges := event.Partitions
	for _, r := range ranges {
		if r.Count > maxPollRecords {
			return false, v.errorf("has a poll of more than %d records", maxPollRecords)
		}
		if r.Count < 1 || r.Count != r.MaxOffset-r.MinOffset+1 {
			return false, v.errorf("has %d records at offsets %d to %d, but does not list them (run the consumer with --verbose)",
				r.Count, r.MinOffset, r.MaxOffset)
		}
	}
	if len(ranges) == 0 {
		return false, nil
	}
	v.startBatch(func() (more bool) {
		r := &ranges[0]
		v.setByLabel("timestamp", event.Timestamp)
		v.setByLabel("topic", trim([]byte(r.Topic)))
		v.setByLabel("partition", strconv.AppendInt(nil, r.Partition, 10))
		v.setByLabel("offset", strconv.AppendInt(nil, r.MinOffset, 10))
		if r.MinOffset, r.Count = r.MinOffset+1, r.Count-1; r.Count == 0 {
			ranges = ranges[1:]
		}
		return len(ranges) > 0
	})
	return true, nil
}

// useKcatFormat selects a parser for the output of `kcat -f format`.
func (t *Table) useKcatFormat(format string) error {
	format = strings.TrimSuffix(strings.NewReplacer(`\t`, "\t", `\n`, "\n", `\r`, "").Replace(format), "\n")
	labels := map[byte]string{
		't': "topic",
		'p': "partition",
		'o': "offset",
		'k': "key",
		's': "payload",
		'T': "timestamp",
		'h': "headers",
		'K': "key size",
		'S': "size",
	}
	parts := strings.Split(format, "%")
	var columns []*Column
	for i, part := range parts[1:] {
		if part == "" || labels[part[0]] == "" || len(part) == 1 && i+2 < len(parts) || strings.Contains(format, "\n") {
			return fmt.Errorf("format %q (want one line of %%t, %%p, %%o, %%k, %%s, %%T, %%h, %%K and %%S, with text between them)", format)
		}
		columns = append(columns, t.ensureColumn(labels[part[0]]))
	}
	t.Format, t.parse = "kcat", func() (bool, error) {
		for {
			raw, _, ok := t.in.readLine()
			t.Line = t.in.lines
			if !ok {
				return false, nil
			}
			line, ok := bytes.CutPrefix(raw, []byte(parts[0]))
			for i := 0; ok && i < len(columns); i++ {
				var cell []byte
				after := []byte(parts[i+1][1:])
				if i+1 < len(columns) {
					cell, line, ok = bytes.Cut(line, after)
				} else {
					cell, ok = bytes.CutSuffix(line, after)
				}
				t.Row[columns[i].Index] = trim(cell)
			}
			if !isCommentOrBlank(raw) {
				if ok {
					return true, nil
				}
				t.skipLine(raw)
			}
		}
	}
	return nil
}
