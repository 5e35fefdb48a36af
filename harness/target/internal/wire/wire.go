// Package wire provides context-aware connections, and payloads in which corruption is detectable,
// for the targets' clients. It is protocol-independent and never retries.
package wire

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"hash/crc32"
	"net"
	"strconv"

	"github.com/assay-project/assay/harness"
)

// Conn is a connection with one exchange at a time.
type Conn struct {
	net.Conn
	In *bufio.Reader
}

// New returns the Conn of a connection.
func New(c net.Conn) *Conn { return &Conn{Conn: c, In: bufio.NewReader(c)} }

// Exchange runs talk, which writes and reads. If ctx ends first, it closes the connection. After an
// error the caller must not use the connection again: a late answer would pass for the next one.
func (c *Conn) Exchange(ctx context.Context, talk func() error) error {
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	err := talk()
	if !stop() && err != nil {
		return fmt.Errorf("no response: %w", ctx.Err())
	}
	return err
}

// NotApplied marks the error of an op that has certainly not happened, and never will.
func NotApplied(err error) error { return fmt.Errorf("%w: %w", harness.ErrNotApplied, err) }

// Damaged is the value of a payload that Payload did not make. Checkers report it as a phantom.
const Damaged = -2

// Payload returns a value as text: the number, its checksum, and dots up to size bytes.
func Payload(value, size int64) []byte {
	text := strconv.AppendInt(nil, value, 10)
	text = fmt.Appendf(text, " %08x", crc32.ChecksumIEEE(text))
	return append(text, bytes.Repeat([]byte{'.'}, max(0, int(size)-len(text)))...)
}

// Value returns the value of a payload, or Damaged.
func Value(payload []byte) int64 {
	number, _, _ := bytes.Cut(payload, []byte{' '})
	value, err := strconv.ParseInt(string(number), 10, 64)
	if err != nil || value < 0 || !bytes.Equal(payload, Payload(value, int64(len(payload)))) {
		return Damaged
	}
	return value
}

// AnyName checks that a server's certificate is trusted, whatever its names are.
func AnyName(roots *x509.CertPool) func(tls.ConnectionState) error {
	return func(s tls.ConnectionState) error {
		opts := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
		for _, cert := range s.PeerCertificates[1:] {
			opts.Intermediates.AddCert(cert)
		}
		_, err := s.PeerCertificates[0].Verify(opts)
		return err
	}
}
