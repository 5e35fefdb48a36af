package userlog

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/assay-project/assay/cli/internal/userlog/internal/table"
)

// This file converts cells (the field values of a log row) to a canonical form, which is
// independent of the program that wrote or saved them. For example, 1e+06 and 1000000.0 both become
// 1000000.

const (
	maxIDBytes      = 120 // a longer id or name is replaced with a prefix and a hash
	keptPrefixBytes = 40  // the length of that prefix
)

// errRounded is returned for a number that a spreadsheet has rounded.
var errRounded = errors.New("was rounded, as spreadsheets do with long numbers (use the original file)")

// canonicalize returns the form in which an id or a name is compared.
func canonicalize(b []byte) ([]byte, error) {
	if !isPlainASCII(b) {
		b = bytes.TrimFunc(norm.NFC.Bytes(table.StripFormatting(b)), func(r rune) bool {
			return unicode.IsSpace(r) || unicode.In(r, unicode.Cf, unicode.Cc)
		})
	}
	switch n := len(b); {
	case n > maxIDBytes:
		sum := sha256.Sum256(b)
		return fmt.Appendf(nil, "%s...#%x", bytes.ToValidUTF8(b[:keptPrefixBytes], nil), sum[:12]), nil
	case n == 36 && b[8] == '-' && b[13] == '-' && b[18] == '-' && b[23] == '-' && bytes.ContainsAny(b, "ABCDEF"):
		return bytes.ToLower(b), nil // a UUID
	case n > 2 && b[0]-'0' < 10 && b[n-1] == '0' && b[n-2] == '.' && isNumber(b[:n-2]):
		return b[:n-2], nil // an integer column with nulls was exported as floats
	case n > 3 && b[0]-'0' < 10 && (b[n-3] == '+' || b[n-2] == '+'):
		return expandExponent(b)
	case n > 3 && b[0] == 'b' && b[1] == '\'' && b[n-1] == '\'':
		return b[2 : n-1], nil // a Python bytes literal
	}
	return b, nil
}

// isPlainASCII reports whether every byte is between 0x20 and 0x7f. It tests eight at a time.
func isPlainASCII(b []byte) bool {
	const spaces, highBits = 0x2020202020202020, 0x8080808080808080
	var bits uint64
	for ; len(b) >= 8; b = b[8:] {
		word := binary.LittleEndian.Uint64(b)
		bits |= word | (word - spaces)
	}
	for _, c := range b {
		bits |= uint64(c | (c - ' '))
	}
	return bits&highBits == 0
}

func isNumber(b []byte) bool {
	for _, c := range b {
		if c-'0' >= 10 {
			return false
		}
	}
	return len(b) > 0
}

// expandExponent rewrites an integer in scientific notation, such as 1e+06, as plain digits. It
// returns errRounded if digits may have been lost.
func expandExponent(b []byte) ([]byte, error) {
	f, err := strconv.ParseFloat(strings.Replace(string(b), ",", ".", 1), 64)
	switch {
	case err != nil || f != math.Trunc(f):
		return b, nil //nolint:nilerr // a non-number is kept as text
	case f >= 1<<53, f >= 1e11 && b[len(b)-4] == 'E':
		return b, errRounded
	}
	return strconv.AppendInt(nil, int64(f), 10), nil
}

// isNull reports whether a cell is empty or a common placeholder for null.
func isNull(b []byte) bool {
	if len(b) > 9 || len(b) > 0 && b[0]-'0' < 10 {
		return false
	}
	switch string(b) {
	case "", "-", "--", "?", "-1", "-1.0", "-1001", "null", "NULL", "Null", "(null)", "<null>", "nil", "<nil>", "None", "none", "NaN", "nan", "NaT", "n/a", "N/A", "NA", "#N/A", "undefined", `\N`:
		return true
	}
	return false
}

// noOffset is the offset of a line that has none.
const noOffset = -1

// parseOffset parses an offset, which may have thousands separators.
func parseOffset(b []byte) (n int64, ok bool) {
	const maxDigits = 18
	if isNull(b) {
		return noOffset, true
	}
	if !isNumber(b) {
		b, _ = canonicalize(norm.NFKC.Bytes(b)) // a rounded number is rejected below
		groups := bytes.FieldsFunc(b, func(r rune) bool { return strings.ContainsRune(",.' _", r) })
		for _, g := range groups[min(1, len(groups)):] {
			if len(g) != 3 {
				return 0, false
			}
		}
		if b = bytes.Join(groups, nil); !isNumber(b) {
			return 0, false
		}
	}
	for _, c := range b {
		n = n*10 + int64(c-'0')
	}
	return n, len(b) <= maxDigits
}
