package experiment

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/files/yamlfile"
	"github.com/assay-project/assay/internal/output/secret"
)

func TestTargetFileSecretsAreHiddenInAnyYAMLStyle(t *testing.T) {
	for _, text := range []string{
		"command:\n  - server\n  - --password\n  - MARKED\n",
		"command: [server, --token, 'it''s MARKED', '{{.host}}']",
		"files: {conf: '{{if .follower}}masterauth MARKED{{end}}'}",
		"env: {PASSWORD: 'MARKED{{.host}}'}",
		"env:\n  PASSWORD: |\n    MARKED one\n    MARKED two\n",
		"env:\n  PASSWORD: >-\n    MARKED one\n    MARKED two\ncommand: >\n  server\n    -v\n\n  -x\n",
		"env:\n  PASSWORD: my long MARKED phrase\n",
		"env: {PASSWORD: $MARKED, dbPass: \"a: #\\\"\\x4dARKED\"}",
		"env: {A: &shared MARKED, PASSWORD: *shared}",
		"files:\n  tls.key: |\n    -----BEGIN EC PRIVATE KEY-----\n    MARKED+1\n    MARKED+2\n    -----END EC PRIVATE KEY-----\n",
		"files:\n  a.conf: |\n    port = 1\n    password = my MARKED phrase\n    token: another MARKED phrase\n",
		"nodes: 1 # password: MARKED\n",
	} {
		c := Catalog{secrets: new(secret.Set)}
		hidden, err := hideInYAML(c.secrets, []byte(text))
		require.NoError(t, err)
		require.NotContains(t, string(hidden), "ARKED")
		again, err := hideInYAML(new(secret.Set), hidden)
		require.NoError(t, err)
		require.Equal(t, string(hidden), string(again))

		want, err := yamlfile.Decode[map[string]any](text)
		require.NoError(t, err)
		got, err := yamlfile.Decode[map[string]any](string(c.revealTargetFile(target.UserFile{Text: hidden}).Text))
		require.NoError(t, err)
		require.Equal(t, want, got)
		root, err := yamlfile.Document(text)
		require.NoError(t, err)
		for _, value := range yamlValues(root) {
			require.NotContains(t, c.secrets.Mask(value), "ARKED", "a log can quote the value")
		}
	}
}

func TestTargetFileWithoutSecretsIsUnchanged(t *testing.T) {
	const text = `# the password: {{.secret}}
command: [sh, -c, 'server --password $PW', --token, "{{ .secret }}"]

env: {PASSWORD: '{{env "PW"}}', ALLOW_EMPTY_PASSWORD: yes, TOKEN: $ASSAY_SECRET_MINE}
writable: []
`
	hidden, err := hideInYAML(new(secret.Set), []byte(text))
	require.NoError(t, err)
	require.Equal(t, text, string(hidden))
}
