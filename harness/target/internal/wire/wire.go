// Package wire provides context-aware connections for the targets' clients. It is
// protocol-independent and never retries.
package wire

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"

	"github.com/assay-project/assay/harness"
)

// Conn is a connection that carries one request-response exchange at a time.
type Conn struct {
	net.Conn
	Reader *bufio.Reader
}

// New wraps a connection with a buffered reader.
func New(c net.Conn) *Conn { return &Conn{Conn: c, Reader: bufio.NewReader(c)} }

// Exchange runs roundTrip, which writes a request and reads the response. If ctx is done first,
// Exchange closes the connection. After an error, the caller must not use the connection again,
// because a late response would be mistaken for the next one.
func (c *Conn) Exchange(ctx context.Context, roundTrip func() error) error {
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	err := roundTrip()
	if !stop() && err != nil {
		return fmt.Errorf("no response: %w", ctx.Err())
	}
	return err
}

// NotApplied marks err as a definite failure: the operation has not taken effect, and never will.
func NotApplied(err error) error { return fmt.Errorf("%w: %w", harness.ErrNotApplied, err) }

// VerifyChainOnly returns a VerifyConnection callback that verifies the server's certificate chain,
// but not its host name.
func VerifyChainOnly(roots *x509.CertPool) func(tls.ConnectionState) error {
	return func(s tls.ConnectionState) error {
		opts := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
		for _, cert := range s.PeerCertificates[1:] {
			opts.Intermediates.AddCert(cert)
		}
		_, err := s.PeerCertificates[0].Verify(opts)
		return err
	}
}
