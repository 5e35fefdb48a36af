package userfile

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/assay-project/assay/internal/files/textfile"
)

// Path is a file name together with the setting that specifies it. An empty Name means that no file
// is configured.
type Path struct{ Setting, Name string }

// read returns the contents of the file. Its error omits the file name, because the user may have
// put a private key there by mistake.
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
	return textfile.Decode(text, nil), nil
}

// LoadTLSConfig builds a client's TLS configuration from PEM files: the CA certificates, which
// replace the system's roots, and the client's certificate and key. Relative paths are resolved
// against dir.
func LoadTLSConfig(dir string, ca, cert, key Path) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if ca.Name != "" {
		pem, err := ca.read(dir)
		if err != nil {
			return nil, err
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("the file for %q has no certificate (want PEM)", ca.Setting)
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
	clientCert, err := tls.X509KeyPair(certPEM, keyPEM)
	config.Certificates = []tls.Certificate{clientCert}
	return config, err
}
