// This file masks the PEM private keys in a server's files. Their values are unknown, so only their
// form shows them. The BEGIN and END lines are kept, which tells the reader what is missing.

package secret

import (
	"bytes"
	"io"
)

// maxKeyBytes is more than the length of any key. One for RSA with 16,384 bits has 13 KiB.
const maxKeyBytes = 32 << 10

var (
	keyStart = lazyPattern(pemKeyStart)
	// keyBody matches Base64 and the headers of an encrypted key, also in a quoted string.
	keyBody = lazyPattern(`^[\w\s+/=:,\\-]*`)
)

// maskKeys overwrites the keys that begin before an offset. A crash may have cut off a key's END line.
func maskKeys(text []byte, before int) {
	for _, header := range keyStart().FindAllIndex(text, -1) {
		if header[0] >= before {
			return
		}
		rest := text[header[1]:min(len(text), header[0]+maxKeyBytes)]
		body, _, hasEnd := bytes.Cut(rest, []byte("-----END "))
		if !hasEnd {
			body = keyBody().Find(rest)
		}
		overwrite(body)
	}
}

// FileWriter masks the known secrets and all PEM private keys in a file's content, and passes it on. It is
// not safe for concurrent use.
type FileWriter struct {
	known   *Writer // comes second, because the BEGIN line of a known key is a known secret
	pending []byte
}

// FileWriter returns a FileWriter to w. It holds back the end of the content until Flush.
func (s *Set) FileWriter(w io.Writer) *FileWriter { return &FileWriter{known: s.Writer(w)} }

// Write never fails; see Flush.
func (w *FileWriter) Write(p []byte) (int, error) {
	if w.pending = append(w.pending, p...); len(w.pending) > chunkBytes {
		w.pass(len(w.pending) - maxKeyBytes)
	}
	return len(p), nil
}

func (w *FileWriter) pass(n int) {
	maskKeys(w.pending, n)
	_, _ = w.known.Write(w.pending[:n]) // never fails
	w.pending = append(w.pending[:0], w.pending[n:]...)
}

// Flush writes the rest, and returns the first error of any write.
func (w *FileWriter) Flush() error {
	w.pass(len(w.pending))
	return w.known.Flush()
}
