package kafka

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/kafkaclient"
)

// This file does TLS and SASL on a new connection, and says why a broker cannot be used.

// login is how a client proves who it is, and checks who answers. The zero value does neither.
type login struct {
	tls  *tls.Config    // nil: plain text
	sasl sasl.Mechanism // nil: none
	// Java reads properties as ISO 8859-1, but other tools read UTF-8. If the credentials differ, sasl
	// has Java's, and check sets useUTF8 when a broker accepts only the others.
	saslUTF8 sasl.Mechanism
	useUTF8  *atomic.Bool
}

// login returns what the settings ask for.
func (p *properties) login() (l login, err error) {
	if p.java("security.protocol") == "" && slices.ContainsFunc(slices.Collect(maps.Keys(p.values)), func(key string) bool {
		return strings.Contains(key, "sasl.") || strings.Contains(key, "ssl.")
	}) {
		return l, p.errorf("it has TLS or SASL settings, but has no security.protocol (want SSL, SASL_SSL, " +
			"SASL_PLAINTEXT or PLAINTEXT, and keys without a prefix)")
	}
	protocol := strings.ToUpper(cmp.Or(p.java("security.protocol"), "PLAINTEXT"))
	if !slices.Contains([]string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, protocol) {
		return l, p.errorf("unknown security.protocol (want PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL, without a comment)")
	}
	if strings.HasSuffix(protocol, "SSL") {
		if l.tls, err = p.tlsConfig(); err != nil {
			return l, err
		}
	}
	if !strings.HasPrefix(protocol, "SASL") {
		return l, nil
	}
	if l.sasl, err = p.mechanism(p.latin1(jaasKey)); err == nil && p.latin1(jaasKey) != p.java(jaasKey) {
		l.useUTF8 = new(atomic.Bool)
		l.saslUTF8, err = p.mechanism(p.java(jaasKey))
	}
	return l, err
}

// handshake is kafkaclient.Config.Handshake. Its errors are sentences about the broker.
func (l login) handshake(ctx context.Context, conn net.Conn, address string) (net.Conn, error) {
	if l.tls != nil {
		host, _, _ := net.SplitHostPort(address) // it was dialled
		secured := tls.Client(conn, forHost(l.tls, host))
		if err := secured.HandshakeContext(ctx); err != nil {
			return nil, tlsError(err)
		}
		conn = secured
	}
	if l.sasl == nil {
		return conn, nil
	}
	if l.saslUTF8 != nil && l.useUTF8.Load() {
		l.sasl = l.saslUTF8
	}
	authenticate := func(ctx context.Context, conn net.Conn) (time.Duration, error) {
		return l.authenticate(ctx, conn, address)
	}
	lifetime, err := authenticate(ctx, conn)
	if err != nil || lifetime <= 0 {
		return conn, err
	}
	return newRenewingConn(conn, lifetime, authenticate), nil
}

func tlsError(err error) error {
	_, plainText := errors.AsType[tls.RecordHeaderError](err)
	if wrong, ok := errors.AsType[x509.HostnameError](err); ok {
		return fmt.Errorf("its certificate is not valid for %s: use a host name from the certificate, "+
			"or set ssl.endpoint.identification.algorithm to an empty value", wrong.Host)
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return errors.New("its certificate is not trusted: specify its CA in ssl.truststore.location or ssl.ca.location")
	}
	if plainText || hungUp(err) {
		return errors.New("it does not use TLS: check the port and security.protocol")
	}
	return refusedTLS(err)
}

// refusedTLS explains a broker's alert. With TLS 1.3 that comes with the first read.
func refusedTLS(err error) error {
	if err != nil && strings.Contains(err.Error(), "remote error: tls") && strings.Contains(err.Error(), "certificate") {
		return fmt.Errorf("it requires a trusted client certificate: check ssl.keystore.location (%w)", err)
	}
	return err
}

func hungUp(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// selectMechanism sends the SaslHandshake request.
func (l login) selectMechanism(conn net.Conn) error {
	got, err := kafkaclient.Exchange(conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: l.sasl.Name()})
	if err != nil {
		return refusedTLS(err)
	}
	switch hello := got.(*kmsg.SASLHandshakeResponse); hello.ErrorCode {
	case 0:
		return nil
	case kerr.UnsupportedSaslMechanism.Code:
		return fmt.Errorf("it does not support sasl.mechanism %s (it supports %s)",
			l.sasl.Name(), strings.Join(hello.SupportedMechanisms, ", "))
	default:
		return errors.New("it does not use SASL on this port: check the port and security.protocol")
	}
}

// authenticate logs in (KIP-152), and returns the lifetime of the session; 0 is unlimited.
func (l login) authenticate(ctx context.Context, conn net.Conn, address string) (lifetime time.Duration, err error) {
	session, message, err := l.sasl.Authenticate(ctx, address)
	if err != nil {
		return 0, err
	}
	if err := l.selectMechanism(conn); err != nil {
		return 0, err
	}
	for done := false; !done || len(message) > 0; {
		got, err := kafkaclient.Exchange(conn, &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: message})
		if err != nil {
			return 0, err
		}
		answer := got.(*kmsg.SASLAuthenticateResponse)
		if answer.ErrorCode != 0 {
			return 0, l.rejection()
		}
		lifetime = time.Duration(min(answer.SessionLifetimeMillis, math.MaxInt32)) * time.Millisecond
		if done {
			break
		}
		if done, message, err = session.Challenge(answer.SASLAuthBytes); err != nil {
			return 0, l.rejection()
		}
	}
	return lifetime, nil
}

// rejection omits the broker's message, which may repeat the credentials.
func (l login) rejection() error {
	if l.sasl.Name() == "OAUTHBEARER" {
		return errors.New("it rejected the OAuth token: check the scope, audience and extensions")
	}
	return fmt.Errorf("%w (%s)", errCredentials, l.sasl.Name())
}

// check asks a broker for the others, on a connection of its own. The error says in one sentence
// why that is not possible. A client library would hide that behind its retries.
func (l login) check(ctx context.Context, dial target.DialFunc, address string) (*greeting, error) {
	answer, err := l.ask(ctx, dial, address)
	if errors.Is(err, errCredentials) && l.saslUTF8 != nil {
		if answer, err = (login{tls: l.tls, sasl: l.saslUTF8}).ask(ctx, dial, address); err == nil {
			l.useUTF8.Store(true)
		}
	}
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "dial" {
		return nil, fmt.Errorf("it cannot be reached: %w", failed.Err)
	}
	if err == nil {
		return answer, nil
	}
	if l.tls == nil { // nothing secret is sent on this connection
		probe := login{tls: &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: true, VerifyConnection: speaksTLS}}
		if _, why := probe.ask(ctx, dial, address); errors.Is(why, errSpeaksTLS) {
			return nil, errors.New("it requires TLS: pass --client-config with security.protocol=SSL or SASL_SSL")
		}
	}
	switch {
	case errors.Is(err, errAfterVersions) && l.sasl == nil:
		return nil, errors.New("it requires authentication: pass --client-config with security.protocol=SASL_SSL or " +
			"SASL_PLAINTEXT, a user name and a password")
	case errors.Is(err, context.DeadlineExceeded):
		return nil, fmt.Errorf("it did not respond within %v: check the port and security.protocol", checkTime)
	case hungUp(err) && l.tls != nil && len(l.tls.Certificates) == 0:
		return nil, errors.New("it closed the connection: it may require a client certificate in ssl.keystore.location")
	case hungUp(err):
		return nil, errors.New("it closed the connection: is this a Kafka client listener?")
	}
	return nil, refusedTLS(err)
}

var (
	errCredentials = errors.New("it rejected the user name or password in --client-config")
	errSpeaksTLS   = errors.New("it speaks TLS")
	// errAfterVersions: a broker tells its versions to anybody, and then hangs up on a stranger.
	errAfterVersions = errors.New("it closed the connection after the ApiVersions response")
)

// speaksTLS ends a handshake as soon as the server has shown that it speaks TLS.
func speaksTLS(tls.ConnectionState) error { return errSpeaksTLS }

// metadataVersion is the last one without tagged fields.
const metadataVersion = 8

func (l login) ask(ctx context.Context, dial target.DialFunc, address string) (_ *greeting, err error) {
	ctx, cancel := context.WithTimeout(ctx, checkTime)
	defer cancel()
	raw, err := dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = raw.Close() })
	defer func() { err = cmp.Or(ctx.Err(), err) }()
	conn, err := l.handshake(ctx, raw, address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	versions, err := kafkaclient.Negotiate(conn)
	if err != nil {
		return nil, err
	}
	if !versions.Has(kmsg.Metadata, 0) {
		return nil, errors.New("it is a controller: specify a broker's client listener")
	}
	if err := versions.Require(kmsg.Metadata); err != nil {
		return nil, err
	}
	got, err := kafkaclient.Exchange(conn, &kmsg.MetadataRequest{
		Version: min(metadataVersion, versions[kmsg.Metadata]), Topics: []kmsg.MetadataRequestTopic{}, // nil means all
	})
	if hungUp(err) {
		return nil, errAfterVersions
	}
	if err != nil {
		return nil, err
	}
	return &greeting{got.(*kmsg.MetadataResponse), versions}, nil
}
