// This file overwrites the known secrets in text that other programs wrote. Each byte becomes an
// asterisk, so that lines and offsets stay valid, and a log can be masked while it is being written.

package secret

import (
	"bytes"
	"slices"
	"strings"
)

const (
	// minDistinctBytes is the length from which a secret is masked wherever it occurs. A shorter one,
	// such as "a" or "1", is masked only where its context shows that it is a password.
	minDistinctBytes = 6
	// contextBytes is how much text around a secret decides whether it is masked.
	contextBytes = 64
)

// diagnostic matches the fixed words of runtimes and the kernel by which a node's exit is judged. They
// are never masked: a password such as "runtime" would hide a crash, and be revealed by the gap.
var diagnostic = lazyPattern(`(?:: )?(?:panic|fatal error|SIG(?:SEGV|ABRT|ILL|FPE)): |runtime error:|unexpected signal|goroutine \d+ (?:\[\w+\]:)?|` +
	`(?i:panicked at|rust_backtrace|exception in thread|traceback \(most recent call last\)|out of memory|outofmemoryerror|` +
	`cannot allocate(?: memory)?|address already in use|input/output error|no space left on device|read-only file ?system|os error)`)

// occurrences returns the positions of the secrets in a text.
func (k secrets) occurrences(text []byte) (all []span) {
	for _, secret := range k.values {
		for _, found := range positions(text, secret) {
			if len(secret) >= minDistinctBytes || k.isInPasswordPosition(text, found) {
				all = append(all, found)
			}
		}
	}
	for _, login := range k.logins {
		for _, found := range positions(text, login) {
			if found.to == len(text) || nonWord().Match(text[found.to:found.to+1]) {
				all = append(all, span{found.from + strings.IndexByte(login, ':') + 1, found.to})
			}
		}
	}
	return all
}

func positions(text []byte, word string) (all []span) {
	for from, pattern := 0, []byte(word); ; {
		i := bytes.Index(text[from:], pattern)
		if i < 0 {
			return all
		}
		from += i + len(word)
		all = append(all, span{from - len(word), from})
	}
}

// mask overwrites the secrets in a text, and returns their positions.
func (k secrets) mask(text []byte) []span {
	all := k.occurrences(text)
	if len(all) == 0 {
		return nil
	}
	original := slices.Clone(text)
	for _, found := range all {
		overwrite(text[found.from:found.to])
		start, end := max(0, found.from-contextBytes), min(len(text), found.to+contextBytes)
		for _, kept := range diagnostic().FindAllIndex(original[start:end], -1) {
			copy(text[start+kept[0]:], original[start+kept[0]:start+kept[1]])
		}
	}
	return all
}

func (k secrets) isInPasswordPosition(text []byte, s span) bool {
	if s.from == 0 {
		return false
	}
	before, after := text[s.from-1], byte('\n')
	if s.to < len(text) {
		after = text[s.to]
	}
	if before == ':' && after == '@' {
		return true
	}
	isWholeValue := bytes.IndexByte([]byte("=: \"'"), before) >= 0 && bytes.IndexByte([]byte(" \t\r\n\x00\"'\\,;&)]}"), after) >= 0
	if !isWholeValue {
		return false
	}
	label := string(bytes.TrimRight(text[max(0, s.from-contextBytes):s.from], "=: \"'\\"))
	return IsName(label) || k.endsWithNameOf(label, string(text[s.from:s.to]))
}

func overwrite(secret []byte) {
	for i, c := range secret {
		if c != '\n' && c != '\r' {
			secret[i] = '*'
		}
	}
}

// Mask returns a text without the known secrets. A nil Set knows none.
func (s *Set) Mask(text string) string {
	known := s.known()
	if text == "" || len(known.values) == 0 {
		return text
	}
	masked := []byte(text)
	known.mask(masked)
	return string(masked)
}

// maskedError has the masked text of an error, and wraps the original for errors.Is and errors.As.
type maskedError struct {
	text  string
	cause error
}

func (e *maskedError) Error() string { return e.text }
func (e *maskedError) Unwrap() error { return e.cause }

// MaskError is Mask for an error, which may be nil.
func (s *Set) MaskError(err error) error {
	if err == nil {
		return nil
	}
	if masked := s.Mask(err.Error()); masked != err.Error() {
		return &maskedError{masked, err}
	}
	return err
}
