// Package gather sends record batches without first copying them into a message buffer. It does not
// use sendfile(2), which would bypass checksum verification.
package gather

import (
	"net"
	"slices"
)

// Large is the size in bytes from which it costs less to avoid a copy than to make it.
const Large = 32 << 10

// Pays reports whether Write is better than joining the parts. It does not ask whether the
// connection takes several parts in one call, so that a simulation runs the same code as a socket.
func Pays(parts ...[]byte) bool {
	return slices.ContainsFunc(parts, func(p []byte) bool { return len(p) >= Large })
}

// Write writes all parts, at most chunk bytes at once. It calls before ahead of each write, to set
// a deadline. It may change the slice parts, but not their bytes.
func Write(c net.Conn, parts [][]byte, chunk int, before func() error) error {
	for len(parts) > 0 {
		if err := before(); err != nil {
			return err
		}
		if len(parts) == 1 && len(parts[0]) <= chunk {
			_, err := c.Write(parts[0])
			return err
		}
		var next net.Buffers
		for room := chunk; room > 0 && len(parts) > 0; {
			n := min(room, len(parts[0]))
			next, room = append(next, parts[0][:n]), room-n
			if parts[0] = parts[0][n:]; len(parts[0]) == 0 {
				parts = parts[1:]
			}
		}
		if _, err := next.WriteTo(c); err != nil {
			return err
		}
	}
	return nil
}
