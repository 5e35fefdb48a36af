package hunt

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target"
)

func TestTargetIsCopiedWithTheFilesThatItNames(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "project")
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "bin"), 0o755))
	for name, mode := range map[string]fs.FileMode{"bin/kv": 0o755, "../outside": 0o755, "kv.py": 0o644, "key.pem": 0o600} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(name), mode))
		require.NoError(t, os.Chmod(filepath.Join(dir, name), mode)) // whatever the umask is
	}
	for command, want := range map[string][]string{
		"kv --data {{.data}}/log":            {"kv.yaml"},
		"./bin/kv # built as bin/kv":         {"kv.yaml", "bin/kv"},
		"python3 {{ .dir }}/kv.py":           {"kv.yaml", "kv.py"},
		"bin/kv --key {{.dir}}/key.pem":      nil,
		"kv --home {{.dir}}":                 nil,
		"kv --config {{.dir}}/{{.id}}.conf":  nil,
		"kv --config {{.dir}}/n{{.id}}.conf": nil,
		"../outside":                         nil,
	} {
		group, file := t.TempDir(), target.UserFile{Path: filepath.Join(dir, "kv.yaml"), Text: []byte("command: " + command)}
		used, err := copyTarget(group, &file)
		require.NoError(t, err, command)
		if want == nil {
			require.Equal(t, file.Path, used, command)
			require.NoDirExists(t, filepath.Join(group, targetDir), command)
			continue
		}
		require.Equal(t, string(file.Text), readFile(t, group, used), command)
		for _, name := range want {
			require.FileExists(t, filepath.Join(group, targetDir, name), command)
		}
	}
}
