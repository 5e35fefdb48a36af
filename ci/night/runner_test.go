package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCleanupIsLimitedToDocker(t *testing.T) {
	r := runner{binDir: t.TempDir()}
	assay := filepath.Join(r.binDir, "assay")
	require.NoError(t, os.WriteFile(assay, []byte("#!/bin/sh\necho \"$@\" >\"$0.args\"\n"), 0o755))
	r.removeContainers(t.Context())
	args, err := os.ReadFile(assay + ".args")
	require.NoError(t, err)
	require.Equal(t, "clean --env docker\n", string(args))
}
