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
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/kafkaclient"
)

// This file performs the TLS and SASL handshakes on a new connection, and diagnoses connection
// failures.

// securityConfig is a client's TLS and SASL configuration. The zero value uses neither.
type securityConfig struct {
	tls  *tls.Config    // nil for plaintext
	sasl sasl.Mechanism // nil without SASL
}

// securityConfig builds the TLS and SASL configuration from the client properties.
func (p *clientProperties) securityConfig() (sec securityConfig, err error) {
	if p.javaValue("security.protocol") == "" && slices.ContainsFunc(slices.Collect(maps.Keys(p.values)), func(key string) bool {
		return strings.Contains(key, "sasl.") || strings.Contains(key, "ssl.")
	}) {
		return sec, p.errorf("it has TLS or SASL settings, but has no security.protocol (want SSL, SASL_SSL, " +
			"SASL_PLAINTEXT or PLAINTEXT, and keys without a prefix)")
	}
	protocol := strings.ToUpper(cmp.Or(p.javaValue("security.protocol"), "PLAINTEXT"))
	if !slices.Contains([]string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, protocol) {
		return sec, p.errorf("unknown security.protocol (want PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL, without a comment)")
	}
	if strings.HasSuffix(protocol, "SSL") {
		if sec.tls, err = p.tlsConfig(); err != nil {
			return sec, err
		}
	}
	if !strings.HasPrefix(protocol, "SASL") {
		return sec, nil
	}
	sec.sasl, err = p.saslMechanism(p.javaValue(jaasKey))
	return sec, err
}

// handshake implements kafkaclient.Config.Handshake. Its errors refer to the broker as "it", so
// callers must name the broker.
func (sec securityConfig) handshake(ctx context.Context, conn net.Conn, address string) (net.Conn, error) {
	if sec.tls != nil {
		host, _, _ := net.SplitHostPort(address) // the dial succeeded, so the address is valid
		tlsConn := tls.Client(conn, tlsConfigForHost(sec.tls, host))
		if err := tlsConn.HandshakeContext(ctx); err != nil {
			return nil, explainHandshakeError(err)
		}
		conn = tlsConn
	}
	if sec.sasl == nil {
		return conn, nil
	}
	authenticate := func(ctx context.Context, conn net.Conn) (time.Duration, error) {
		return sec.authenticate(ctx, conn, address)
	}
	lifetime, err := authenticate(ctx, conn)
	if err != nil || lifetime <= 0 {
		return conn, err
	}
	return newRenewingConn(conn, lifetime, authenticate), nil
}

func explainHandshakeError(err error) error {
	_, plainText := errors.AsType[tls.RecordHeaderError](err)
	if hostErr, ok := errors.AsType[x509.HostnameError](err); ok {
		return fmt.Errorf("its certificate is not valid for %s: use a host name from the certificate, "+
			"or set ssl.endpoint.identification.algorithm to an empty value", hostErr.Host)
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return errors.New("its certificate is not trusted: specify its CA in ssl.truststore.location or ssl.ca.location")
	}
	if plainText || isClosedByPeer(err) {
		return errors.New("it does not use TLS: check the port and security.protocol")
	}
	return explainTLSAlert(err)
}

// explainTLSAlert adds advice to a broker's TLS alert about the client certificate. With TLS 1.3,
// the alert arrives on the first read after the handshake.
func explainTLSAlert(err error) error {
	if err != nil && strings.Contains(err.Error(), "remote error: tls") && strings.Contains(err.Error(), "certificate") {
		return fmt.Errorf("it requires a trusted client certificate: check ssl.keystore.location (%w)", err)
	}
	return err
}

func isClosedByPeer(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) ||
		errors.Is(err, syscall.EPIPE)
}

// selectMechanism sends the SaslHandshake request.
func (sec securityConfig) selectMechanism(conn net.Conn) error {
	got, err := kafkaclient.Exchange(conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: sec.sasl.Name()})
	if err != nil {
		return explainTLSAlert(err)
	}
	switch resp := got.(*kmsg.SASLHandshakeResponse); resp.ErrorCode {
	case 0:
		return nil
	case kerr.UnsupportedSaslMechanism.Code:
		return fmt.Errorf("it does not support sasl.mechanism %s (it supports %s)",
			sec.sasl.Name(), strings.Join(resp.SupportedMechanisms, ", "))
	default:
		return errors.New("it does not use SASL on this port: check the port and security.protocol")
	}
}

// authenticate performs SASL authentication (KIP-152), and returns the session lifetime, or 0 if it
// is unlimited.
func (sec securityConfig) authenticate(ctx context.Context, conn net.Conn, address string) (lifetime time.Duration, err error) {
	session, message, err := sec.sasl.Authenticate(ctx, address)
	if err != nil {
		return 0, err
	}
	if err := sec.selectMechanism(conn); err != nil {
		return 0, err
	}
	for done := false; !done || len(message) > 0; {
		got, err := kafkaclient.Exchange(conn, &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: message})
		if err != nil {
			return 0, err
		}
		resp := got.(*kmsg.SASLAuthenticateResponse)
		if resp.ErrorCode != 0 {
			return 0, sec.authFailedError()
		}
		lifetime = time.Duration(min(resp.SessionLifetimeMillis, math.MaxInt32)) * time.Millisecond
		if done {
			break
		}
		if done, message, err = session.Challenge(resp.SASLAuthBytes); err != nil {
			return 0, sec.authFailedError()
		}
	}
	return lifetime, nil
}

// authFailedError returns the error for rejected credentials. It omits the broker's message, which
// may contain them.
func (sec securityConfig) authFailedError() error {
	if sec.sasl.Name() == "OAUTHBEARER" {
		return errors.New("it rejected the OAuth token: check the scope, audience and extensions")
	}
	return fmt.Errorf("%w (%s)", errCredentials, sec.sasl.Name())
}

// checkBroker requests a broker's API versions and metadata on a dedicated connection. On failure,
// the error explains the cause in one sentence; a client library would hide it behind retries.
func (sec securityConfig) checkBroker(ctx context.Context, dial target.DialFunc, address string) (*brokerInfo, error) {
	resp, err := sec.fetchBrokerInfo(ctx, dial, address)
	if opErr, ok := errors.AsType[*net.OpError](err); ok && opErr.Op == "dial" {
		return nil, fmt.Errorf("it cannot be reached: %w", opErr.Err)
	}
	if err == nil {
		return resp, nil
	}
	if sec.tls == nil { // nothing secret is sent on this connection
		probe := securityConfig{tls: &tls.Config{
			MinVersion:         tls.VersionTLS12,
			InsecureSkipVerify: true,
			VerifyConnection:   abortOnTLSDetected,
		}}
		if _, probeErr := probe.fetchBrokerInfo(ctx, dial, address); errors.Is(probeErr, errTLSDetected) {
			return nil, errors.New("it requires TLS: pass --client-config with security.protocol=SSL or SASL_SSL")
		}
	}
	switch {
	case errors.Is(err, errClosedAfterAPIVersions) && sec.sasl == nil:
		return nil, errors.New("it requires authentication: pass --client-config with security.protocol=SASL_SSL or " +
			"SASL_PLAINTEXT, a user name and a password")
	case errors.Is(err, context.DeadlineExceeded):
		return nil, fmt.Errorf("it did not respond within %v: check the port and security.protocol", probeTimeout)
	case isClosedByPeer(err) && sec.tls != nil && len(sec.tls.Certificates) == 0:
		return nil, errors.New("it closed the connection: it may require a client certificate in ssl.keystore.location")
	case isClosedByPeer(err):
		return nil, errors.New("it closed the connection: is this a Kafka client listener?")
	}
	return nil, explainTLSAlert(err)
}

var (
	errCredentials = errors.New("it rejected the user name or password in --client-config")
	errTLSDetected = errors.New("it speaks TLS")
	// errClosedAfterAPIVersions suggests that SASL is required: a broker serves ApiVersions without
	// authentication, but closes the connection on the next request.
	errClosedAfterAPIVersions = errors.New("it closed the connection after the ApiVersions response")
)

// abortOnTLSDetected is a VerifyConnection callback that aborts the handshake as soon as the server
// is known to use TLS.
func abortOnTLSDetected(tls.ConnectionState) error { return errTLSDetected }

// probeMetadataVersion is the last Metadata version without tagged fields.
const probeMetadataVersion = 8

// fetchBrokerInfo connects to a broker, authenticates, and sends ApiVersions and Metadata requests.
func (sec securityConfig) fetchBrokerInfo(ctx context.Context, dial target.DialFunc, address string) (_ *brokerInfo, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	raw, err := dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = raw.Close() })
	defer func() { err = cmp.Or(ctx.Err(), err) }()
	conn, err := sec.handshake(ctx, raw, address)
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
		Version: min(probeMetadataVersion, versions[kmsg.Metadata]), Topics: []kmsg.MetadataRequestTopic{}, // nil means all
	})
	if isClosedByPeer(err) {
		return nil, errClosedAfterAPIVersions
	}
	if err != nil {
		return nil, err
	}
	return &brokerInfo{got.(*kmsg.MetadataResponse), versions}, nil
}
