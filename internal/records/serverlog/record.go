// This file reads JSON log lines, whose fields can have any order.

package serverlog

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// record is a JSON line with a time or a message, as log/slog, zap, logrus, zerolog and hclog write it.
type record struct {
	time           string // as text, even if the line has a number
	level, message string
	others         []field // in their order
}

type field struct{ key, value string }

// parseRecord returns false if the line has another format.
func parseRecord(line string) (r record, ok bool) {
	if !strings.HasPrefix(line, "{") || !json.Valid([]byte(line)) {
		return record{}, false
	}
	decoder := json.NewDecoder(strings.NewReader(line))
	if _, err := decoder.Token(); err != nil {
		return record{}, false
	}
	for decoder.More() {
		key, err := decoder.Token()
		var raw json.RawMessage
		if err != nil || decoder.Decode(&raw) != nil {
			return record{}, false
		}
		var value string
		if json.Unmarshal(raw, &value) != nil || value == "" {
			value = string(raw)
		}
		r.others = append(r.others, field{fmt.Sprint(key), value})
	}
	r.time = formatEpoch(r.takeTime())
	r.level = r.take("level", "@level", "severity")
	r.message = r.take("msg", "message", "@message")
	return r, r.time != "" || r.message != ""
}

// takeTime removes and returns the first time field that is a date. A program's own field of such a name
// may be a duration or a logical time.
func (r *record) takeTime() string {
	keys := []string{"time", "ts", "@timestamp", "timestamp"}
	for _, key := range keys {
		isDate := func(f field) bool {
			date := formatEpoch(f.value)
			return f.key == key && strings.Contains(date, ":") && !strings.HasPrefix(date, "1970")
		}
		if slices.ContainsFunc(r.others, isDate) {
			return r.take(key)
		}
	}
	return r.take(keys...)
}

// take removes and returns the value of the first of the keys that the record has.
func (r *record) take(keys ...string) string {
	for _, key := range keys {
		if i := slices.IndexFunc(r.others, func(f field) bool { return f.key == key }); i >= 0 {
			value := r.others[i].value
			r.others = slices.Delete(r.others, i, i+1)
			return value
		}
	}
	return ""
}

// formatEpoch converts seconds, milliseconds, microseconds or nanoseconds since 1970 to RFC 3339.
// It returns any other text unchanged.
func formatEpoch(value string) string {
	const maxSeconds = 1e11 // the year 5138, or 1973 in milliseconds
	seconds, err := strconv.ParseFloat(value, 64)
	if err != nil || !(seconds >= 0 && seconds < maxSeconds*1e9) {
		return value
	}
	for seconds >= maxSeconds {
		seconds /= 1000
	}
	return time.UnixMicro(int64(math.Round(seconds * 1e6))).UTC().Format(time.RFC3339Nano)
}

func (r record) get(key string) string {
	for _, f := range r.others {
		if f.key == key {
			return f.value
		}
	}
	return ""
}

func (r record) String() string {
	parts := slices.DeleteFunc([]string{r.level, r.message}, func(part string) bool { return part == "" })
	for _, f := range r.others {
		parts = append(parts, f.key+"="+f.value)
	}
	return strings.Join(parts, " ")
}

// hasLeadingFields reports whether a JSON line begins with its time and level, as in log/slog. It
// then needs no parsing, which matters for the reference broker's large logs.
func hasLeadingFields(line string) bool {
	return strings.HasPrefix(line, `{"time":"`) && strings.Contains(head(line), `"level":`)
}

// timeText returns the part of a line that holds its timestamp, if it has one.
func timeText(line string) string {
	if !hasLeadingFields(line) {
		if r, ok := parseRecord(line); ok && r.time != "" {
			return r.time
		}
	}
	return head(line)
}
