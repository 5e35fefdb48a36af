package externaltest

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/testing/trials"
)

// The client secrets and tokens all contain the password, and both servers repeat them in errors.
func TestOAuthSecretsAreNeitherPrintedNorSaved(t *testing.T) {
	trials.Integration(t, "runs brokers in real time")
	t.Parallel()
	b := startBrokers(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, secret, _ := r.BasicAuth()
		if secret == password+"-unknown" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		fmt.Fprintf(w, `{"access_token":%[1]q,"error":%[1]q,"expires_in":2}`, secret)
	}))
	defer server.Close()
	b.writeFile("client.properties", "security.protocol=SASL_SSL\nssl.truststore.location=ca.pem\nsasl.mechanism=OAUTHBEARER\n"+
		"config.providers=env\nconfig.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n"+
		"sasl.oauthbearer.token.endpoint.url="+server.URL+"?key="+password+"\n"+
		`sasl.jaas.config=OAuthBearerLoginModule required clientId="me" clientSecret="${env:CLIENT_SECRET}";`)
	for _, row := range []struct {
		secret, want string
		code         int
	}{
		{password, "VALID", 0},
		{password + "-unknown", "HTTP 401", 1},
		{password + "-revoked", "rejected the OAuth token", 1},
	} {
		b.env = []string{"CLIENT_SECRET=" + row.secret}
		run := b.startRun("--time 10m --seed 1")
		if row.code == 0 {
			b.stopOnceConclusive(run, 4)
		}
		b.requireExit(run, row.code)
		require.Contains(t, b.output(), row.want)
		all := b.output() + readAllFiles(t, filepath.Join(b.dir, "runs"))
		require.Contains(t, all, `"type":"ok"`, "the saved history is searched")
		require.NotContains(t, all, password)
		require.NotContains(t, all, base64.StdEncoding.EncodeToString([]byte("me:"+row.secret)))
	}
}
