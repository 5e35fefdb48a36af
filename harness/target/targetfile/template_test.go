package targetfile

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/output/secret"
)

func testRenderer() *renderer {
	return &renderer{expander: newExpander(), values: map[string]any{
		"id": "2", "follower": true, "options": map[string]string{"a.b": "x", "2": "y", "empty": ""},
		"nodes": []any{map[string]any{"id": "1", "index": 0}, map[string]any{"id": "2", "index": 1}},
	}}
}

func TestTemplates(t *testing.T) {
	t.Setenv("ASSAY_TEST_VALUE", "<a&b>")
	for _, c := range []struct{ text, want string }{
		{``, ""},
		{`{{range .nodes}}{{if .index}},{{end}}{{.id}}{{end}}`, "1,2"},
		{`{{range .nodes}}{{if ne .id $.id}}{{.id}}{{end}}{{end}}`, "1"},
		{`{{if not (eq .id 2)}}a{{else}}b{{end}}`, "b"},
		{`{{eq .follower "true"}} {{ne .id 2}} {{eq .id 1 2}} {{eq .id 1 3}}`, "true false true false"},
		{`{{index .options "a.b"}}{{index .options 2}}{{index .options "empty"}}`, "xy"},
		{`{{(index .nodes 0).id}} {{index .nodes 1 "id"}}`, "1 2"},
		{`{{env "ASSAY_TEST_VALUE"}}`, "<a&b>"},
		{`{{$n := len .nodes}}{{if and .follower (gt $n 1)}}{{$n | printf "%02d"}}{{end}}`, "02"},
	} {
		r := testRenderer()
		got := r.render(scalar{text: c.text})
		require.NoError(t, r.err, c.text)
		require.Equal(t, c.want, got, c.text)
	}
}

func TestShortVariableIsASecretOnlyWhereATemplatePutIt(t *testing.T) {
	t.Setenv("PIN", "2")
	r, secrets := testRenderer(), new(secret.Set)
	r.reportVariablesTo(secrets)
	words := r.env(map[string]scalar{"CODE": {text: `{{env "PIN"}}`}, "ID": {text: "{{.id}}"}})
	words = append(words, r.args(command{args: []scalar{{text: `{{.id}} --pin={{env "PIN"}}`}}, split: true})[1])
	for i, want := range []string{`CODE="${PIN:?}"`, "ID=2", `--pin="${PIN:?}"`} {
		quoted, _ := secrets.ScriptWord(words[i])
		require.Equal(t, want, quoted)
	}
	files := r.files(map[string]scalar{"a": {text: `cookie {{env "PIN"}}, port 2379`}, "b": {text: "id {{.id}}"}}, ".")
	require.Equal(t, "cookie *, port 2379", secrets.MaskRendered(string(files["a"])))
	require.Equal(t, "id 2", secrets.MaskRendered(string(files["b"])))
}

func TestVariableWithSeveralArgumentsIsMasked(t *testing.T) {
	t.Setenv("FLAGS", "-ks3cr3t 12345 wal.log")
	r, secrets := testRenderer(), new(secret.Set)
	r.reportVariablesTo(secrets)
	words := r.args(command{args: []scalar{{text: `-v {{env "FLAGS"}} n12345`}}, split: true})
	for i, want := range []string{"-v", "'********'", "'*****'", "'*******'", "n12345"} {
		quoted, _ := secrets.ScriptWord(words[i])
		require.Equal(t, want, quoted)
	}
	require.Equal(t, "cannot open wal.log", secrets.MaskRendered("cannot open wal.log"))
}

func TestTemplateErrorsIncludeLocation(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{`{{.typo}}`, `at <.typo>: map has no entry for key "typo"`},
		{`{{.options.typo}}`, `at <.options.typo>: map has no entry for key "typo"`},
		{`{{index .options "a.c"}}`, `at <index .options "a.c">: map has no entry for key "a.c"`},
		{`{{index .nodes 2}}`, `at <index .nodes 2>: invalid list index 2 (want an integer from 0 to 1)`},
		{`{{index .nodes .id}}`, `at <index .nodes .id>: invalid list index "2"`},
		{`{{index .id 0}}`, `at <index .id 0>: cannot index a value of type string`},
		{`{{env "ASSAY_UNSET"}}`, `at <env "ASSAY_UNSET">: the environment variable ASSAY_UNSET is not set`},
		{`{{range .id}}{{end}}`, `at <.id>: range`},
		{`{{range 2000000000}}{{printf "%10000s" ""}}{{end}}`, `the expansion exceeds the limit of 1 MiB of output`},
		{`{{eq 1}}`, `at <eq>: wrong number`},
		{`{{add 1 2}}`, `function "add" not defined`},
		{`{{define "peer"}}{{.typo}}{{end}}{{template "peer" .}}`, `at <.typo>: map has no entry`},
	} {
		r := testRenderer()
		r.render(scalar{text: "\n" + c.text, line: 10})
		want := (&scalar{line: 11}).errorf("invalid template: %s", c.want)
		require.ErrorContains(t, r.err, want.Error())
	}
}

func TestTemplatesOfANodeShareTheLimits(t *testing.T) {
	r, large := testRenderer(), scalar{text: `{{printf "%600000s" ""}}`}
	require.Len(t, r.render(large), 600_000)
	r.render(large)
	require.ErrorContains(t, r.err, "the limit of 1 MiB of output")
}
