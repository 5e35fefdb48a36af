package kafka

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/assay-project/assay/harness/target/internal/wire"
)

// This file builds the TLS configuration from a client.properties file. A store's format is
// detected from its content: Java opens both JKS and PKCS #12 regardless of ssl.truststore.type, so
// the declared type is often wrong.

// certStore collects the certificates and the private key from one or more files.
type certStore struct {
	certs []*x509.Certificate
	key   any // the private key, or nil
}

// certSource is a setting that provides certificates or a key, either as a path or as inline PEM.
type certSource struct {
	key        string
	inline     bool
	javaSyntax bool
}

// storePasswords has the passwords of a store and of the private key in it.
type storePasswords struct {
	store, key      string
	needsPrivateKey bool
}

var errPassword = errors.New("its password is wrong or missing")

// tlsConfig returns the client's TLS configuration, without ServerName.
func (p *clientProperties) tlsConfig() (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	trustStore, err := p.loadCertStore(p.trustStorePasswords,
		certSource{"ssl.truststore.location", false, true}, certSource{"ssl.truststore.certificates", true, true},
		certSource{"ssl.ca.location", false, false}, certSource{"ssl.ca.pem", true, false})
	if err != nil {
		return nil, err
	}
	if len(trustStore.certs) > 0 { // otherwise the system's roots are used
		config.RootCAs = x509.NewCertPool()
	}
	for _, cert := range trustStore.certs {
		config.RootCAs.AddCert(cert)
	}
	keyStore, err := p.loadCertStore(p.keyStorePasswords,
		certSource{"ssl.keystore.location", false, true}, certSource{"ssl.keystore.certificate.chain", true, true}, certSource{"ssl.keystore.key", true, true},
		certSource{"ssl.certificate.location", false, false}, certSource{"ssl.certificate.pem", true, false},
		certSource{"ssl.key.location", false, false}, certSource{"ssl.key.pem", true, false})
	if err != nil {
		return nil, err
	}
	if config.Certificates, err = keyStore.clientCertificates(); err != nil {
		return nil, p.errorf("%w", err)
	}
	const identificationKey = "ssl.endpoint.identification.algorithm"
	_, set := p.values[identificationKey]
	switch algorithm := strings.ToLower(p.javaValue(identificationKey)); {
	case strings.EqualFold(p.rawValue("enable.ssl.certificate.verification"), "false"):
		config.InsecureSkipVerify = true
	case set && (algorithm == "" || algorithm == "none"):
		config.InsecureSkipVerify, config.VerifyConnection = true, wire.VerifyChainOnly(config.RootCAs)
	}
	return config, nil
}

// tlsConfigForHost returns the configuration for one broker. Like Java and OpenSSL, and unlike Go,
// it accepts a host name in the common name of a certificate that has no DNS names.
func tlsConfigForHost(base *tls.Config, host string) *tls.Config {
	config := base.Clone()
	config.ServerName = host
	if config.InsecureSkipVerify || net.ParseIP(host) != nil {
		return config
	}
	config.InsecureSkipVerify = true // VerifyConnection checks the chain and the name
	config.VerifyConnection = func(s tls.ConnectionState) error {
		leaf := *s.PeerCertificates[0]
		if len(leaf.DNSNames) == 0 {
			leaf.DNSNames = []string{leaf.Subject.CommonName}
		}
		return cmp.Or(wire.VerifyChainOnly(base.RootCAs)(s), leaf.VerifyHostname(host))
	}
	return config
}

func (p *clientProperties) trustStorePasswords(certSource) storePasswords {
	return storePasswords{store: p.javaValue("ssl.truststore.password")}
}

// keyStorePasswords reads the passwords in the syntax of their source, because Java and librdkafka
// use the same keys for them.
func (p *clientProperties) keyStorePasswords(src certSource) storePasswords {
	value := p.rawValue
	if src.javaSyntax {
		value = p.javaValue
	}
	return storePasswords{store: value("ssl.keystore.password"), key: value("ssl.key.password"), needsPrivateKey: true}
}

// loadCertStore reads the certificates and the key from the sources that are set.
func (p *clientProperties) loadCertStore(passwords func(certSource) storePasswords, sources ...certSource) (s certStore, err error) {
	for _, src := range sources {
		value := p.rawValue(src.key)
		if src.javaSyntax || src.inline {
			value = p.javaValue(src.key)
		}
		if value == "" || value == "probe" { // "probe" makes librdkafka use the system's certificates
			continue
		}
		b, before, pw := []byte(value), len(s.certs), passwords(src)
		if !src.inline {
			b, err = readFileOrDir(p.resolvePath(value))
		}
		if err == nil {
			err = s.add(b, pw)
		}
		if err == nil && !pw.needsPrivateKey && len(s.certs) == before {
			err = errors.New("it has no certificate")
		}
		if err != nil {
			return s, p.errorf("%s: %w", src.key, withoutPath(err))
		}
	}
	return s, nil
}

// readFileOrDir reads a file, or all files of a directory.
func readFileOrDir(path string) (all []byte, err error) {
	entries, err := os.ReadDir(path)
	if err != nil {
		return os.ReadFile(path)
	}
	for _, e := range entries {
		b, _ := os.ReadFile(filepath.Join(path, e.Name())) // it may be a directory
		all = append(append(all, b...), '\n')
	}
	return all, nil
}

// add reads PEM, JKS, PKCS #12, or one certificate in DER.
func (s *certStore) add(b []byte, pw storePasswords) error {
	switch {
	case bytes.HasPrefix(b, []byte{0xfe, 0xed, 0xfe, 0xed}):
		return s.addJKS(b, pw)
	case bytes.Contains(b, []byte("-----BEGIN ")):
		return s.addPEM(b, pw)
	case len(b) == 0 || b[0] != 0x30: // a sequence in DER
		return errors.New("its format is unknown (want PEM, JKS or PKCS12)")
	}
	if s.addCert(b) == nil {
		return nil
	}
	key, first, others, err := pkcs12.DecodeChain(b, pw.store)
	if err == nil {
		s.key, s.certs = key, append(append(s.certs, first), others...)
		return nil
	}
	if errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return errPassword
	}
	if !pw.needsPrivateKey {
		others, err = pkcs12.DecodeTrustStore(b, pw.store)
		s.certs = append(s.certs, others...)
	}
	if err != nil {
		return fmt.Errorf("%w (openssl pkcs12 converts it to PEM)", err)
	}
	return nil
}

func (s *certStore) addCert(der []byte) error {
	cert, err := x509.ParseCertificate(der)
	if err == nil {
		s.certs = append(s.certs, cert)
	}
	return err
}

func (s *certStore) addJKS(b []byte, pw storePasswords) error {
	ks := keystore.New(keystore.WithOrderedAliases())
	// The store password is only used for an integrity check, so Java also reads a store without
	// it. The library always checks, so it gets the digest that the format defines for no password.
	if end := len(b) - sha1.Size; pw.store == "" && end > 0 {
		digest := sha1.Sum(slices.Concat([]byte("Mighty Aphrodite"), b[:end]))
		b = slices.Concat(b[:end], digest[:])
	}
	if err := ks.Load(bytes.NewReader(b), []byte(pw.store)); err != nil && !strings.Contains(err.Error(), "invalid digest") {
		return fmt.Errorf("the JKS file is damaged: %w", err)
	} else if err != nil {
		return errPassword
	}
	for _, alias := range ks.Aliases() {
		if e, err := ks.GetTrustedCertificateEntry(alias); err == nil {
			_ = s.addCert(e.Certificate.Content) // Go rejects some certificates in Java's default trust store
		}
		chain, _ := ks.GetPrivateKeyEntryCertificateChain(alias) // none for other entries
		for _, cert := range chain {
			if err := s.addCert(cert.Content); err != nil {
				return err
			}
		}
		if len(chain) == 0 || !pw.needsPrivateKey || s.key != nil {
			continue
		}
		e, err := ks.GetPrivateKeyEntry(alias, []byte(cmp.Or(pw.key, pw.store)))
		if err != nil {
			return fmt.Errorf("its key: %w (see ssl.key.password)", errPassword)
		}
		if s.key, err = x509.ParsePKCS8PrivateKey(e.PrivateKey); err != nil {
			return err
		}
	}
	return nil
}

// addPEM reads PEM blocks. It first puts each boundary on a line of its own, because PEM in a
// properties file has no line breaks.
func (s *certStore) addPEM(b []byte, pw storePasswords) (err error) {
	b = regexp.MustCompile(`\s*-----(BEGIN|END) [A-Z0-9 ]+-----\s*`).ReplaceAllFunc(b, func(mark []byte) []byte {
		return fmt.Appendf(nil, "\n%s\n", bytes.TrimSpace(mark))
	})
	for block, rest := pem.Decode(b); block != nil && err == nil; block, rest = pem.Decode(rest) {
		switch {
		case block.Type == "CERTIFICATE":
			err = s.addCert(block.Bytes)
		case strings.HasSuffix(block.Type, "PRIVATE KEY") && pw.needsPrivateKey:
			s.key, err = parsePEMKey(block, []byte(pw.key))
		}
	}
	return err
}

func parsePEMKey(block *pem.Block, password []byte) (key any, err error) {
	der := block.Bytes
	if x509.IsEncryptedPEMBlock(block) { //nolint:staticcheck // insecure, but still in use
		if der, err = x509.DecryptPEMBlock(block, password); err != nil { //nolint:staticcheck // as above
			return nil, fmt.Errorf("its key: %w (see ssl.key.password)", errPassword)
		}
	}
	switch block.Type {
	case "RSA PRIVATE KEY":
		return x509.ParsePKCS1PrivateKey(der)
	case "EC PRIVATE KEY":
		return x509.ParseECPrivateKey(der)
	case "ENCRYPTED PRIVATE KEY":
		if key, err = decryptPKCS8(der, password); err != nil {
			return nil, fmt.Errorf("its key: %w (see ssl.key.password), or it uses an unsupported cipher (convert a copy with "+
				"openssl pkcs8 -topk8 -v2 aes256)", errPassword)
		}
		return key, nil
	}
	return x509.ParsePKCS8PrivateKey(der)
}

// clientCertificates returns the private key with its certificate chain, leaf first, or nil if the
// store is empty. It reorders the chain, because a key store often lists the CA certificate before
// the leaf.
func (s *certStore) clientCertificates() ([]tls.Certificate, error) {
	if s.key == nil && len(s.certs) == 0 {
		return nil, nil
	}
	signer, ok := s.key.(crypto.Signer)
	if !ok {
		return nil, errors.New("the client's certificate has no private key (want one in ssl.keystore.location or ssl.key.location)")
	}
	public, ok := signer.Public().(interface{ Equal(crypto.PublicKey) bool })
	i := slices.IndexFunc(s.certs, func(c *x509.Certificate) bool { return ok && public.Equal(c.PublicKey) })
	if i < 0 {
		return nil, errors.New("no certificate matches the client's private key")
	}
	chain := tls.Certificate{PrivateKey: s.key}
	for cert, remaining := s.certs[i], slices.Clone(s.certs); cert != nil; {
		chain.Certificate, remaining = append(chain.Certificate, cert.Raw), slices.DeleteFunc(remaining, cert.Equal)
		issuer := cert.RawIssuer
		cert = nil
		if len(remaining) > 0 {
			if next := slices.IndexFunc(remaining, func(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, issuer) }); next >= 0 {
				cert = remaining[next]
			}
		}
	}
	return []tls.Certificate{chain}, nil
}
