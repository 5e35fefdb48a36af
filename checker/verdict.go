package checker

import "fmt"

// String returns "unknown", "valid" or "invalid".
func (v Verdict) String() string {
	switch v {
	case Valid:
		return "valid"
	case Invalid:
		return "invalid"
	}
	return "unknown"
}

// MarshalText implements encoding.TextMarshaler.
func (v Verdict) MarshalText() ([]byte, error) { return []byte(v.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (v *Verdict) UnmarshalText(b []byte) error {
	for _, known := range []Verdict{Unknown, Valid, Invalid} {
		if known.String() == string(b) {
			*v = known
			return nil
		}
	}
	return fmt.Errorf("unknown verdict %q (want unknown, valid or invalid)", b)
}

// Worse returns the worse of two verdicts: Invalid is worse than Unknown, and Unknown is worse than
// Valid. That is the order of Jepsen's merge-valid.
func Worse(a, b Verdict) Verdict {
	if a == Invalid || b == Valid || a != Valid && b != Invalid {
		return a
	}
	return b
}
