// Package timestamp parses timestamps from logs. It never guesses whether 01/02 is in January or in
// February, nor which zone CST is.
package timestamp

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"
)

// DateOrder is the order of day and month in a date that ends with the year.
type DateOrder uint8

// Date orders.
const (
	Undecided  DateOrder = iota // the first unambiguous date decides
	DayFirst                    // 31/01/2026
	MonthFirst                  // 01/31/2026
)

var (
	// ErrNotTimestamp is returned for text that is not a timestamp.
	ErrNotTimestamp = errors.New("not a timestamp")
	// ErrAmbiguousDate is returned for a date whose day and month may be swapped.
	ErrAmbiguousDate = errors.New("day and month may be swapped")
	// ErrAmbiguousZone is returned for the abbreviation of a zone that is unknown or has several
	// meanings.
	ErrAmbiguousZone = errors.New("the time zone is ambiguous")
)

// Parser parses the timestamps of one file, in line order.
type Parser struct {
	Zone        *time.Location // for timestamps without a zone; nil means local time
	Order       DateOrder
	DefaultDate time.Time // supplies a missing date or year

	FirstZone   *time.Location // the first explicit zone; nil if there was none
	SawZoneless bool           // some timestamp had no zone
	SawDate     bool           // some timestamp had a date with a year

	lastUndated  int64 // the previous timestamp without a date, in ns
	cachedMinute []byte
	cachedZone   []byte
	cachedBase   int64 // the start of cachedMinute in cachedZone, in ns
}

// Parse returns a time in ns since 1970.
func (p *Parser) Parse(b []byte) (int64, error) {
	minute, ns, zone, iso := cutISO(b)
	if iso && bytes.Equal(minute, p.cachedMinute) && bytes.Equal(zone, p.cachedZone) {
		return p.cachedBase + ns, nil // nearly every line of a large file
	}
	if t, ok := p.parseNumeric(b); ok {
		return t, nil
	}
	var f fields
	if !f.scan(b) {
		return 0, ErrNotTimestamp
	}
	t, err := p.resolve(&f)
	if err == nil && iso && f.meridiem == 0 {
		p.cachedMinute, p.cachedZone, p.cachedBase =
			append(p.cachedMinute[:0], minute...), append(p.cachedZone[:0], zone...), t-ns
	}
	return t, err
}

// cutISO splits a time like 2026-01-31T14:03:07.25Z into its minute, the ns within that, and the
// rest.
func cutISO(b []byte) (minute []byte, ns int64, rest []byte, ok bool) {
	const seconds = len("2026-01-31T14:03:")
	if len(b) < seconds+2 || b[seconds-1] != ':' || b[seconds-4] != ':' || !isDigit(b[seconds]) || !isDigit(b[seconds+1]) {
		return nil, 0, nil, false
	}
	ns, rest = cutFraction(b[seconds+2:])
	return b[:seconds], ns + int64((b[seconds]-'0')*10+b[seconds+1]-'0')*1e9, rest, true
}

// cutFraction reads a decimal point or comma and its digits as ns, if b begins with them.
func cutFraction(b []byte) (ns int64, rest []byte) {
	if len(b) < 2 || b[0] != '.' && b[0] != ',' || !isDigit(b[1]) {
		return 0, b
	}
	b = b[1:]
	for unit := int64(1e8); len(b) > 0 && isDigit(b[0]); b, unit = b[1:], unit/10 {
		ns += unit * int64(b[0]-'0')
	}
	return ns, b
}

func isDigit(c byte) bool { return c-'0' < 10 }

// cutDigits reads the number at the beginning of b.
func cutDigits(b []byte) (n int64, rest []byte) {
	for ; len(b) > 0 && isDigit(b[0]) && n < math.MaxInt64/10; b = b[1:] {
		n = n*10 + int64(b[0]-'0')
	}
	return n, b
}

// parseNumeric parses a Unix time in s, ms, µs or ns. The magnitude determines the unit, which
// works for the years 2001 to 2096. It also parses a spreadsheet's serial date, if that has a
// fraction.
func (p *Parser) parseNumeric(b []byte) (int64, bool) {
	n, rest := cutDigits(b)
	suffixLen := len(rest)
	fraction, rest := cutFraction(rest)
	if len(rest) > 0 {
		if rest[0]|' ' != 'e' || n == 0 {
			return 0, false
		}
		f, err := strconv.ParseFloat(string(b), 64)
		if err != nil || f >= math.MaxInt64 {
			return 0, false
		}
		n, fraction = int64(f), int64((f-math.Floor(f))*1e9)
	}
	for lowerBound, unit := int64(1e9), int64(1e9); unit > 0; lowerBound, unit = lowerBound*1000, unit/1000 {
		if n >= lowerBound && n < 4*lowerBound {
			p.SawDate = true
			return n*unit + fraction*unit/1e9, true
		}
	}
	if n < 40_000 || n > 60_000 || suffixLen == 0 {
		return 0, false
	}
	p.SawDate, p.SawZoneless = true, true
	ms := int(math.Round(float64(fraction) * 86400 / 1e6))
	return time.Date(1899, 12, 30+int(n), 0, 0, ms/1000, ms%1000*1e6, p.location()).UnixNano(), true
}

func (p *Parser) location() *time.Location {
	if p.Zone == nil {
		return time.Local
	}
	return p.Zone
}

// resolve converts scanned fields to Unix ns.
func (p *Parser) resolve(f *fields) (int64, error) {
	zone := f.zone
	switch {
	case zone == nil && f.ambiguousZone && p.Zone == nil:
		return 0, ErrAmbiguousZone
	case zone == nil:
		zone, p.SawZoneless = p.location(), true
	case p.FirstZone == nil:
		p.FirstZone = zone
	}
	year, month, day, err := p.resolveDate(f, zone)
	if err != nil {
		return 0, err
	}
	if f.meridiem != 0 {
		f.clock[0] = f.clock[0]%12 + (f.meridiem-1)*12
	}
	t := time.Date(year, time.Month(month), day, f.clock[0], f.clock[1], 0, 0, zone)
	if year < 1970 || year > 2200 || t.Day() != day || int(t.Month()) != month || f.clock[1] > 59 || f.clock[2] > 60 {
		return 0, ErrNotTimestamp
	}
	ns := t.UnixNano() + int64(f.clock[2])*1e9 + f.ns
	if f.dateLen == 0 {
		for p.lastUndated-ns > int64(12*time.Hour) { // the log has passed midnight
			ns += int64(24 * time.Hour)
		}
		p.lastUndated = ns
	}
	return ns, nil
}

// resolveDate assigns the scanned numbers to year, month and day.
func (p *Parser) resolveDate(f *fields, zone *time.Location) (year, month, day int, err error) {
	a, b, c := f.date[0], f.date[1], f.date[2]
	y, m, d := p.DefaultDate.In(zone).Date()
	switch {
	case f.dateLen == 0 && f.month == 0 && f.hasClock:
		return y, int(m), d, nil
	case f.month != 0 && f.dateLen == 1:
		return y, f.month, a, nil
	case f.month != 0 && f.dateLen == 2 && a > 31:
		year, month, day = a, f.month, b
	case f.month != 0 && f.dateLen == 2:
		year, month, day = b, f.month, a
	case f.month != 0 || f.dateLen != 3:
		return 0, 0, 0, ErrNotTimestamp
	case a > 31:
		year, month, day = a, b, c
	default:
		switch {
		case p.Order != Undecided, a == b:
		case a > 12, f.dotted:
			p.Order = DayFirst
		case b > 12:
			p.Order = MonthFirst
		default:
			return 0, 0, 0, ErrAmbiguousDate
		}
		year, month, day = c, a, b
		if p.Order == DayFirst {
			month, day = b, a
		}
	}
	p.SawDate = true
	if year < 100 {
		year += 2000
	}
	return year, month, day, nil
}

// ParseZone returns the zone of a name such as Europe/Berlin, UTC or +01:00.
func ParseZone(name string) (*time.Location, error) {
	var f fields
	if f.scan([]byte("00:00 "+name)) && f.zone != nil && f.dateLen == 0 {
		return f.zone, nil
	}
	zone, err := time.LoadLocation(name)
	if err != nil {
		return nil, fmt.Errorf("unknown zone %q (want a name like Europe/Berlin, or an offset like +01:00)", name)
	}
	return zone, nil
}
