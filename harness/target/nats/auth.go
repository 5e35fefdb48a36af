package nats

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/files/textfile"
	"github.com/assay-project/assay/internal/files/userfile"
)

// authConfig holds the credentials and TLS settings for a cluster. The zero value has no
// credentials.
type authConfig struct {
	user, password, token string
	baseTLS               *tls.Config // nil if the user gave no context file
	forceTLS              bool        // TLS is used even if the server does not ask for it
	bootstrap             []string    // the addresses that the user gave
}

// readAuthConfig reads a NATS CLI context file, as written by `nats context save`:
// https://docs.nats.io/using-nats/nats-tools/nats_cli
func readAuthConfig(r target.Remote) (authConfig, error) {
	if r.ClientConfig == "" {
		return authConfig{bootstrap: r.Bootstrap}, nil
	}
	text, err := os.ReadFile(r.ClientConfig)
	if err != nil {
		return authConfig{}, fmt.Errorf("--client-config: %w", err)
	}
	a, err := parseCLIContext(textfile.Decode(text, nil), r.Dir)
	if err != nil {
		return authConfig{}, fmt.Errorf("--client-config %s: %w", r.ClientConfig, err)
	}
	a.bootstrap = r.Bootstrap
	return a, nil
}

func parseCLIContext(text []byte, dir string) (a authConfig, err error) {
	var all map[string]any
	var parsed struct{ URL, User, Password, Token, CA, Cert, Key string }
	if json.Unmarshal(text, &all) != nil || json.Unmarshal(text, &parsed) != nil { // the errors are dropped because they could quote secrets
		return a, errors.New(`it is not a NATS CLI context (want JSON with strings for "user", "password", "token", "ca", "cert" or "key")`)
	}
	for _, key := range []string{"creds", "nkey", "nsc", "user_jwt", "tls_first", "socks_proxy", "jetstream_domain", "jetstream_api_prefix", "inbox_prefix"} {
		if value := all[key]; value != nil && value != "" && value != false {
			return a, fmt.Errorf("assay cannot use %q (want user and password, token, or a certificate)", key)
		}
	}
	a = authConfig{
		user:     parsed.User,
		password: parsed.Password,
		token:    parsed.Token,
		forceTLS: parsed.CA != "" || parsed.Cert != "" || strings.HasPrefix(parsed.URL, "tls://"),
	}
	a.baseTLS, err = userfile.LoadTLSConfig(dir, userfile.Path{Setting: "ca", Name: parsed.CA},
		userfile.Path{Setting: "cert", Name: parsed.Cert}, userfile.Path{Setting: "key", Name: parsed.Key})
	return a, err
}

// tlsConfigFor returns the TLS configuration for a server. Servers advertise each other by IP
// address, which certificates rarely include. As in nats.go, such a server's certificate must match
// the bootstrap host name instead.
func (a *authConfig) tlsConfigFor(address string) *tls.Config {
	host, _, _ := net.SplitHostPort(address) // the address is valid, because dialing it succeeded
	if net.ParseIP(host) != nil && len(a.bootstrap) > 0 && !slices.Contains(a.bootstrap, address) {
		if bootstrapHost, _, _ := net.SplitHostPort(a.bootstrap[0]); net.ParseIP(bootstrapHost) == nil {
			host = bootstrapHost
		}
	}
	config := cmp.Or(a.baseTLS.Clone(), &tls.Config{MinVersion: tls.VersionTLS12})
	config.ServerName = host
	return config
}
