package timestamp

import (
	"bytes"
	"strings"
	"time"
)

// fields holds the parts of a timestamp, before the date's numbers are assigned to year, month and
// day.
type fields struct {
	date          [3]int // the numbers of the date, as written
	dateLen       int    // the number of elements of date in use
	month         int    // set if the month was written as a name
	dotted        bool   // the date is written 31.01.2026
	clock         [3]int
	ns            int64
	hasClock      bool
	meridiem      int            // 1: AM, 2: PM
	zone          *time.Location // nil if the timestamp has no zone
	ambiguousZone bool           // the zone abbreviation is unknown or has several meanings
}

// scan parses all of b, and reports whether it can be a timestamp.
func (f *fields) scan(b []byte) bool {
	b, _, _ = bytes.Cut(b, []byte(" m=")) // Go's monotonic clock
	for len(b) > 0 {
		var ok bool
		switch c := b[0]; {
		case isDigit(c):
			b, ok = f.scanNumber(b)
		case c|' '-'a' < 26:
			b, ok = f.scanWord(b)
		case (c == '+' || c == '-') && f.hasClock && len(b) > 1 && isDigit(b[1]):
			b, ok = f.scanZoneOffset(b)
		case (c == '(' || c == '[') && f.zone != nil:
			return true // the name of a zone whose offset is known
		default:
			f.dotted = f.dotted || c == '.' && f.dateLen == 1 && !f.hasClock
			b, ok = b[1:], c >= 0x80 || strings.IndexByte(" -/.,:@_[]", c) >= 0
		}
		if !ok {
			return false
		}
	}
	return f.hasClock || f.dateLen == 3 || f.dateLen == 2 && f.month != 0
}

// scanNumber reads a part of the date, or the time of day.
func (f *fields) scanNumber(b []byte) (rest []byte, ok bool) {
	n64, rest := cutDigits(b)
	n, width := int(n64), len(b)-len(rest)
	switch {
	case (width == 8 || width == 14) && f.dateLen == 0: // 20260131, perhaps with 140307
		n64, _ = cutDigits(b[:8])
		n = int(n64)
		f.date, f.dateLen = [3]int{n / 10000, n / 100 % 100, n % 100}, 3
		return b[8:], true
	case width == 6 && f.dateLen == 3 && !f.hasClock:
		f.clock, f.hasClock = [3]int{n / 10000, n / 100 % 100, n % 100}, true
	case width <= 2 && len(rest) > 2 && rest[0] == ':' && isDigit(rest[1]) && !f.hasClock:
		f.clock[0], f.hasClock = n, true
		for i := 1; i < 3 && len(rest) > 1 && rest[0] == ':' && isDigit(rest[1]); i++ {
			n64, rest = cutDigits(rest[1:])
			f.clock[i] = int(n64)
		}
	case width <= 4 && f.dateLen < 3:
		f.date[f.dateLen] = n
		f.dateLen++
		return rest, true
	default:
		return nil, false
	}
	f.ns, rest = cutFraction(rest)
	return rest, f.clock[0] < 24
}

// scanZoneOffset reads +01:00, +0100 or +1.
func (f *fields) scanZoneOffset(b []byte) (rest []byte, ok bool) {
	hours, rest := cutDigits(b[1:])
	var minutes int64
	if len(b)-len(rest) > 3 {
		hours, minutes = hours/100, hours%100
	} else if len(rest) > 1 && rest[0] == ':' {
		minutes, rest = cutDigits(rest[1:])
	}
	seconds := int(hours*3600 + minutes*60)
	if b[0] == '-' {
		seconds = -seconds
	}
	f.zone = time.FixedZone("", seconds)
	return rest, hours <= 14 && minutes < 60
}

// scanWord reads a month, a day of the week, AM, PM or a zone.
func (f *fields) scanWord(b []byte) (rest []byte, ok bool) {
	end := bytes.IndexFunc(b, func(r rune) bool { return r|' ' < 'a' || r|' ' > 'z' })
	if end < 0 {
		end = len(b)
	}
	if end == 1 && b[0] == 'T' { // in every ISO 8601 time
		return b[1:], true
	} else if end == 1 && b[0] == 'Z' && f.hasClock && f.zone == nil {
		f.zone = time.FixedZone("", 0)
		return b[1:], true
	}
	word, rest := strings.ToLower(string(b[:end])), b[end:]
	for i := range 12 {
		if len(word) >= 3 && strings.HasPrefix(strings.ToLower(time.Month(i+1).String()), word) {
			f.month = i + 1
			return rest, true
		}
		if len(word) >= 3 && strings.HasPrefix(strings.ToLower(time.Weekday(i%7).String()), word) {
			return rest, true
		}
	}
	switch hours, known := zoneHours(word); {
	case word == "t", word == "at", word == "st", word == "nd", word == "rd", word == "th":
	case !f.hasClock:
		return nil, false
	case word == "am", word == "pm":
		f.meridiem = 1 + strings.Count(word, "p")
	case f.zone != nil:
		return rest, len(word) <= 5 && isUpper(b[:end]) // the name after an offset
	case known:
		f.zone = time.FixedZone("", hours*3600)
	case len(rest) > 0 && rest[0] == '/':
		zone, err := time.LoadLocation(strings.TrimRight(string(b), "]) "))
		f.zone = zone
		return nil, err == nil
	default:
		f.ambiguousZone = true
		return rest, len(word) >= 3 && len(word) <= 4 && b[end-1] == 'T' && isUpper(b[:end])
	}
	return rest, true
}

func isUpper(b []byte) bool { return bytes.Equal(b, bytes.ToUpper(b)) }

// zoneHours returns the UTC offset of an unambiguous zone abbreviation. CST, IST and BST are
// ambiguous.
func zoneHours(word string) (hours int, ok bool) {
	switch word {
	case "z", "utc", "gmt", "wet":
		return 0, true
	case "cet", "west":
		return 1, true
	case "cest", "eet":
		return 2, true
	case "eest", "msk":
		return 3, true
	case "hkt", "sgt":
		return 8, true
	case "jst", "kst":
		return 9, true
	case "aest":
		return 10, true
	case "aedt":
		return 11, true
	case "edt":
		return -4, true
	case "est", "cdt":
		return -5, true
	case "mdt":
		return -6, true
	case "mst", "pdt":
		return -7, true
	case "pst":
		return -8, true
	}
	return 0, false
}

// PrefixLen returns the length of the timestamp at the start of line, or 0 if there is none. The
// timestamp must have hours and minutes.
func PrefixLen(line []byte) (length int) {
	const maxWords, maxLen = 7, 64
	head := line[:min(len(line), maxLen)]
	colon := bytes.IndexByte(head, ':')
	if colon < 1 || !isDigit(head[colon-1]) {
		return 0
	}
	var f fields
	for end, n := colon, 0; end < len(head) && n < maxWords && line[end-1] != ']'; n++ {
		from := end
		for end++; end < len(line) && line[end] != ' ' && line[end] != '\t'; {
			end++
		}
		if n > 0 && !f.isContinuation(string(bytes.TrimSuffix(line[from+1:end], []byte("]")))) {
			break
		}
		if f = (fields{}); !f.scan(line[:end]) || !f.hasClock {
			break
		}
		length = end
	}
	return length
}

// isContinuation reports whether a word after the time of day is still a part of the time: a zone,
// AM or PM, or the year that a date lacks.
func (f *fields) isContinuation(word string) bool {
	switch word {
	case "AM", "PM", "CST", "IST", "BST":
		return true
	}
	if len(word) < 3 || len(word) > 6 {
		return false
	}
	if isDigit(word[1]) {
		return word[0] == '+' || word[0] == '-' || len(word) == 4 && f.month != 0 && f.dateLen == 1
	}
	if word[len(word)-1] != 'T' && len(word) > 3 {
		return false // a log level, for example
	}
	_, zone := zoneHours(strings.ToLower(word))
	return zone && isUpper([]byte(word))
}
