package targetfile

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestExpand(t *testing.T) {
	values := map[string]any{
		"id": "2", "options": map[string]string{"a.b": "x"},
		"nodes": []any{map[string]any{"id": "1", "index": 0}, map[string]any{"id": "2", "index": 1}},
	}
	for text, want := range map[string]string{
		``: "",
		`{{range .nodes}}{{if .index}},{{end}}{{.id}}{{end}}`:     "1,2",
		`{{range .nodes}}{{if ne .id $.id}}{{.id}}{{end}}{{end}}`: "1",
		`{{if not (eq .id 2)}}a{{else}}b{{end}}`:                  "b",
		`{{index .options "a.b"}}`:                                "x",
	} {
		got, err := expand(text, values)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}
	for _, text := range []string{`{{.typo}}`, `{{$x := 1}}`, `{{range .id}}{{end}}`, `{{with .id}}{{end}}`, `{{eq 1}}`, `{{len .id}}`} {
		_, err := expand("\n"+text, values)
		require.ErrorContains(t, err, "value:2", text)
	}
}
