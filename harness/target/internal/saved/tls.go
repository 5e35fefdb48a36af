package saved

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Path is a setting that names a file. An empty Name means none.
type Path struct{ Setting, Name string }

// read returns the file. Its error leaves the name out: it may be a key.
func (p Path) read(dir string) ([]byte, error) {
	path := p.Name
	if home, err := os.UserHomeDir(); err == nil && strings.HasPrefix(path, "~/") {
		path = home + path[1:]
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join(dir, path)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("the file for %q: %w", p.Setting, errors.Unwrap(err))
	}
	return text, nil
}

// TLS returns the configuration of a client from files in PEM: the authorities that it trusts in
// place of the system's, and its own certificate and key. Relative names count from dir.
func TLS(dir string, trusted, cert, key Path) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if trusted.Name != "" {
		pem, err := trusted.read(dir)
		if err != nil {
			return nil, err
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("the file for %q has no certificate (want PEM)", trusted.Setting)
		}
	}
	if cert.Name == "" && key.Name == "" {
		return config, nil
	}
	certPEM, certErr := cert.read(dir)
	keyPEM, keyErr := key.read(dir)
	if certErr != nil || keyErr != nil {
		return nil, errors.Join(certErr, keyErr)
	}
	own, err := tls.X509KeyPair(certPEM, keyPEM)
	config.Certificates = []tls.Certificate{own}
	return config, err
}
