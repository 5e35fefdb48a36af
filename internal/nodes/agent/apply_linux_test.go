package agent

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Only the agent's own run-node command matches, even if a node's command contains the same words.
func TestIsRunNode(t *testing.T) {
	for args, want := range map[string]bool{
		"/assay agent run-node -- /assay node --config f": true,
		"/assay agent run-node -- true":                   true,
		"/assay agent run-node ":                          true,
		"/assay node --config run-node":                   false,
		"/bin/agent run-node agent run-node":              false,
		"/usr/bin/java -jar agent run-node":               false,
		"/assay agent delay":                              false,
		"/assay":                                          false,
		"":                                                false, // a kernel thread or a zombie
	} {
		require.Equal(t, want, isRunNode([]byte(strings.ReplaceAll(args, " ", "\x00")+"\x00")), "%q", args)
	}
	require.False(t, isRunNode(nil))
}

func TestWriteFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "etc", "node.yaml")
	for _, content := range []string{"long content", "short"} { // the second start overwrites the file
		encoded, err := EncodeFiles(map[string][]byte{path: []byte(content)})
		require.NoError(t, err)
		t.Setenv(FilesEnv, encoded)
		require.NoError(t, prepareFiles(Step{}, nil))
		got, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Equal(t, content, string(got))
		_, stillSet := os.LookupEnv(FilesEnv)
		require.False(t, stillSet, "the node does not inherit the variable")
	}
	require.NoError(t, prepareFiles(Step{}, nil), "a node without files")
	t.Setenv(FilesEnv, `{"relative":""}`)
	require.ErrorContains(t, prepareFiles(Step{}, nil), "want a clean absolute path")
}

func TestRunNodeReportsMissingCommand(t *testing.T) {
	t.Setenv(ContainerEnv, "1")
	var out, stderr bytes.Buffer
	require.Equal(t, 1, Main([]string{CmdRunNode, "--", "no-such-command", "x"}, strings.NewReader(""), &out, &stderr))
	require.Contains(t, stderr.String(), `start the node ["no-such-command" "x"]`)
}

func TestEmptyDirectoryFollowsNoLinkAndKeepsTheWorkingDirectory(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	work, precious := filepath.Join(dir, "work"), filepath.Join(outside, "precious")
	require.NoError(t, writeFiles(map[string][]byte{precious: nil, filepath.Join(work, "a"): nil, filepath.Join(dir, "old", "b"): nil}))
	require.NoError(t, os.Symlink(outside, filepath.Join(dir, "link")))
	t.Chdir(work)

	require.NoError(t, emptyDirectory(dir))
	left, err := filepath.Glob(filepath.Join(dir, "*"))
	require.NoError(t, err)
	require.Equal(t, []string{work}, left)
	require.NoFileExists(t, filepath.Join(work, "a"))
	require.FileExists(t, precious)
}
