package cluster

import (
	"crypto/tls"

	"github.com/assay-project/assay/cluster/testcluster"
)

// Port sets the port of n1. The other brokers use the following ports. By default, each broker gets
// a free port. Port, Listen and Advertise have no effect in virtual time.
func Port(first int) Option { return func(c *testcluster.Config) { c.Listener.Port = first } }

// Listen sets the host that the brokers listen on, such as "0.0.0.0" for clients in containers. The
// default is 127.0.0.1.
func Listen(host string) Option { return func(c *testcluster.Config) { c.Listener.Bind = host } }

// Advertise sets the host that clients are told to connect to, such as "host.docker.internal". It
// does not change where the brokers listen.
func Advertise(host string) Option {
	return func(c *testcluster.Config) { c.Listener.Advertise = host }
}

// TLS makes the brokers require TLS, with a new self-signed certificate. Configure your client with
// [Cluster.TLSConfig] or [Cluster.CAFile]. [Cluster.Dial] does not perform the TLS handshake.
func TLS() Option { return func(c *testcluster.Config) { c.Listener.TLS = true } }

// User adds a user, and makes the brokers require SASL: PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512. Every
// user has all permissions.
func User(name, password string) Option {
	return func(c *testcluster.Config) { c.Listener.Users[name] = password }
}

// TLSConfig returns a client configuration that trusts the brokers, or nil without the [TLS] option.
func (c *Cluster) TLSConfig() *tls.Config { return c.inner.ClientTLS() }

// CAFile returns the path of the PEM certificate that clients must trust, or "" without the [TLS]
// option.
func (c *Cluster) CAFile() string { return c.inner.CertificateFile() }
