//go:build unix

package server

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPublishedVersions(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	write := func(name, text string) {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755))
	}
	write("go", "#!/bin/sh\necho $4 v1.0.0 v1.1.0\n")
	got, err := Module{Package: "example.com/m"}.Versions(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"v1.0.0", "v1.1.0"}, got)

	maven := Maven{Artifacts: func(v string) []string { return []string{"org.example:lib:" + v} }}
	write("mvn", "#!/bin/sh\necho '[DEBUG] Using local repository at "+dir+"'\n")
	_, err = maven.Versions(t.Context())
	require.ErrorContains(t, err, "no version list")
	write("org/example/lib/maven-metadata-central.xml",
		"<metadata><versioning><versions><version>5.1.4</version><version>5.2.0</version></versions></versioning></metadata>")
	got, err = maven.Versions(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"5.1.4", "5.2.0"}, got)
}
