package kafka

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"golang.org/x/sync/singleflight"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/files/textfile"
)

// This file gets OAUTHBEARER tokens with the client credentials grant (KIP-768). It does not use
// x/oauth2, which always URL-encodes the credentials, unlike Kafka's clients, and quotes responses
// in its errors. No error here contains the URL or the response, because both can hold secrets.

const (
	oauthPrefix   = "sasl.oauthbearer."
	endpointKey   = oauthPrefix + "token.endpoint.url"
	tokenTimeout  = probeTimeout - 2*time.Second // expires first, so that the error names the endpoint, not the broker
	refreshWait   = 200 * time.Millisecond       // the wait for a new token while the old one is still valid
	tokenBackoff  = 100 * time.Millisecond       // before the first retry
	maxTokenBytes = 1 << 20
	// assumedTokenLifetime applies to a token that states no expiry.
	assumedTokenLifetime = time.Minute
)

// tokenFetcher returns a new token and its lifetime, or 0 if the lifetime is unknown.
type tokenFetcher func(context.Context) (string, time.Duration, error)

func (p *clientProperties) oauthMechanism(jaas map[string]string) (sasl.Mechanism, error) {
	for _, setting := range []struct{ key, supported string }{
		{"sasl.login.callback.handler.class", `\.OAuthBearerLoginCallbackHandler$`},
		{oauthPrefix + "jwt.retriever.class", `\.(Default|ClientCredentials|File)JwtRetriever$`},
		{oauthPrefix + "grant.type", `^client_credentials$`},
	} {
		if value := p.javaValue(setting.key); value != "" && !regexp.MustCompile(setting.supported).MatchString(value) {
			return nil, p.errorf("%s is not supported (want Kafka's own client credentials login)", p.formatForError(setting.key))
		}
	}
	fetch, err := p.newTokenFetcher(jaas)
	if err != nil {
		return nil, err
	}
	extensions := make(map[string]string)
	for pair := range strings.SplitSeq(p.rawValue(oauthPrefix+"extensions"), ",") {
		if name, value, ok := strings.Cut(strings.TrimSpace(pair), "="); ok {
			extensions[name] = value
		}
	}
	for key, value := range jaas {
		if name, ok := strings.CutPrefix(key, "extension_"); ok {
			extensions[name] = value
		}
	}
	cache := &tokenCache{fetch: fetch}
	return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		token, err := cache.get(ctx)
		if err != nil { // not wrapped, or a network error would be attributed to the broker
			return oauth.Auth{}, errors.New("cannot get an OAuth token from " + endpointKey + ": " + err.Error())
		}
		return oauth.Auth{Token: token, Extensions: extensions}, nil
	}), nil
}

func (p *clientProperties) newTokenFetcher(jaas map[string]string) (tokenFetcher, error) {
	address, err := url.Parse(p.javaValue(endpointKey))
	switch {
	case err == nil && address.Scheme == "file":
		return func(context.Context) (string, time.Duration, error) {
			b, err := readSettingsFile(p.resolvePath(cmp.Or(address.Path, address.Opaque)))
			return strings.TrimSpace(string(textfile.Decode(b, nil))), 0, withoutPath(err)
		}, nil
	case err != nil, address.Scheme != "http" && address.Scheme != "https":
		return nil, p.errorf("OAUTHBEARER needs %s (want an https, http or file URL)", endpointKey)
	}
	credential := func(key, option string) string {
		return cmp.Or(p.javaValue(oauthPrefix+"client.credentials."+key), jaas[option], p.rawValue(oauthPrefix+key))
	}
	e := tokenEndpoint{
		url: address.String(), id: credential("client.id", "clientId"), secret: credential("client.secret", "clientSecret"),
		form: url.Values{"grant_type": {"client_credentials"}},
	}
	if e.id == "" || e.secret == "" {
		return nil, p.errorf("no OAuth client ID and secret (want clientId and clientSecret in sasl.jaas.config, "+
			"or %[1]sclient.id and %[1]sclient.secret)", oauthPrefix+"client.credentials.")
	}
	if strings.EqualFold(p.javaValue(oauthPrefix+"header.urlencode"), "true") {
		e.id, e.secret = url.QueryEscape(e.id), url.QueryEscape(e.secret)
	}
	if scope := cmp.Or(p.javaValue(oauthPrefix+"scope"), jaas["scope"]); scope != "" {
		e.form.Set("scope", scope)
	}
	// The endpoint has its own TLS settings: JAAS options in Java, and https.* in librdkafka.
	endpointProps := clientProperties{path: p.path, dir: p.dir, values: map[string]string{
		"ssl.ca.location": p.rawValue("https.ca.location"), "ssl.ca.pem": p.rawValue("https.ca.pem"),
	}}
	for key, value := range jaas {
		endpointProps.values[key] = strings.ReplaceAll(value, `\`, `\\`)
	}
	endpointProps.javaValues = endpointProps.values // they are already decoded
	config, err := endpointProps.tlsConfig()
	e.transport = &http.Transport{TLSClientConfig: config, Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	return e.fetch, err
}

// tokenEndpoint is the token endpoint of RFC 6749, section 4.4. Redirects are not followed.
type tokenEndpoint struct {
	url, id, secret string
	form            url.Values
	transport       *http.Transport
}

// errEndpointUnavailable marks the failures that a retry may fix.
var errEndpointUnavailable = errors.New("the endpoint is unavailable")

// fetch retries temporary failures with exponential backoff, as Kafka's clients do, until ctx ends.
func (e *tokenEndpoint) fetch(ctx context.Context) (string, time.Duration, error) {
	for backoff := tokenBackoff; ; backoff *= 2 {
		token, lifetime, err := e.fetchOnce(ctx)
		if !errors.Is(err, errEndpointUnavailable) || !harness.Sleep(ctx, backoff) {
			return token, lifetime, err
		}
	}
}

// transportError describes a failed request without its text, which has parts of the URL.
func transportError(err error) error {
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return errors.New("its certificate is untrusted, expired or for another host: specify its CA in the JAAS option " +
			"ssl.truststore.location, or in https.ca.location")
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return fmt.Errorf("%w: its host name cannot be resolved", errEndpointUnavailable)
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return fmt.Errorf("%w: %w", errEndpointUnavailable, errno)
	}
	return fmt.Errorf("%w: it sent no HTTP response (check the scheme, port and TLS settings)", errEndpointUnavailable)
}

func (e *tokenEndpoint) fetchOnce(ctx context.Context) (string, time.Duration, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url, strings.NewReader(e.form.Encode()))
	if err != nil {
		return "", 0, errors.New("the URL is invalid")
	}
	req.SetBasicAuth(e.id, e.secret)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Accept", "application/json")
	resp, err := e.transport.RoundTrip(req)
	if err != nil {
		return "", 0, transportError(err)
	}
	defer resp.Body.Close()
	if code := resp.StatusCode; code >= 500 || code == http.StatusRequestTimeout || code == http.StatusTooManyRequests {
		return "", 0, fmt.Errorf("%w: HTTP %d (%s)", errEndpointUnavailable, code, http.StatusText(code))
	}
	var body struct {
		Token     string      `json:"access_token"`
		ExpiresIn json.Number `json:"expires_in"` // some providers send a string
		Error     string      `json:"error"`
	}
	err = json.NewDecoder(io.LimitReader(resp.Body, maxTokenBytes)).Decode(&body)
	if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusCreated {
		standardErrors := regexp.MustCompile(`invalid_(request|client|grant|scope)|unauthorized_client|unsupported_grant_type`)
		return "", 0, fmt.Errorf("HTTP %d (%s): check the URL, client ID, secret and scope",
			resp.StatusCode, cmp.Or(standardErrors.FindString(body.Error), http.StatusText(resp.StatusCode)))
	}
	if err != nil || body.Token == "" {
		return "", 0, errors.New("the response is not JSON with an access_token")
	}
	seconds, _ := body.ExpiresIn.Float64() // it is optional
	return body.Token, time.Duration(seconds) * time.Second, nil
}

// jwtLifetime returns the time until a token's exp claim, or 0 if it has none.
func jwtLifetime(token string) time.Duration {
	_, rest, _ := strings.Cut(token, ".")
	encoded, _, _ := strings.Cut(rest, ".")
	payload, err := base64.RawURLEncoding.DecodeString(encoded)
	var claims struct {
		Exp float64 `json:"exp"`
	}
	if err != nil || json.Unmarshal(payload, &claims) != nil || claims.Exp == 0 {
		return 0
	}
	return time.Until(time.Unix(int64(claims.Exp), 0))
}

// tokenCache shares a token between all connections, and replaces it after half of its lifetime.
// While the token is valid, a slow or failing endpoint does not prevent authentication.
type tokenCache struct {
	fetch    tokenFetcher
	current  atomic.Pointer[cachedToken]
	fetching singleflight.Group
}

type cachedToken struct {
	value                string
	refreshAt, expiresAt time.Time
}

func (c *tokenCache) get(ctx context.Context) (_ string, err error) {
	var timeout <-chan time.Time
	if t := c.current.Load(); t != nil && time.Now().Before(t.refreshAt) {
		return t.value, nil
	} else if t != nil && time.Until(t.expiresAt) > 2*refreshWait {
		timeout = time.After(refreshWait)
	}
	select {
	case result := <-c.fetching.DoChan("", func() (any, error) { return nil, c.refresh(ctx) }):
		err = result.Err
	case <-ctx.Done():
		err = ctx.Err()
	case <-timeout:
	}
	if t := c.current.Load(); t != nil && (err == nil || time.Now().Before(t.expiresAt)) {
		return t.value, nil
	}
	return "", err
}

func (c *tokenCache) refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), tokenTimeout) // other connections wait too
	defer cancel()
	now := time.Now()
	value, lifetime, err := c.fetch(ctx)
	if err == nil {
		lifetime = cmp.Or(lifetime, jwtLifetime(value), assumedTokenLifetime)
		c.current.Store(&cachedToken{value: value, refreshAt: now.Add(lifetime / 2), expiresAt: now.Add(lifetime)})
	}
	return err
}
