//go:build unix

package server

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target"
)

func TestCondaFetchesOnlyAVersionThatIsNotInstalled(t *testing.T) {
	m, s := newFakeMachine(t), Conda{Installed: Installed{Name: "cached", InstallHint: "apt-get install cached"}}
	fetch := func(w target.Wanted) string {
		loc, err := s.Fetch(t.Context(), w, io.Discard)
		if err != nil {
			return err.Error()
		}
		return loc.Path
	}
	require.Contains(t, fetch(target.Wanted{}), "install it (apt-get install cached)")
	require.Contains(t, fetch(target.Wanted{Version: "7.4.0"}), "downloading it needs micromamba")

	installed := m.installTool("cached", "echo v=7.0.15")
	m.installTool("micromamba", `for a; do :; done; [ $a = cached==7.4.0 ] || { echo "$a does not exist"; exit 1; }
mkdir -p "$5/bin"; touch "$5/bin/cached"; chmod +x "$5/bin/cached"`)
	require.Equal(t, installed, fetch(target.Wanted{}))
	require.Equal(t, installed, fetch(target.Wanted{Version: "7.0"}))
	require.Contains(t, fetch(target.Wanted{Version: "7.4.0", Program: installed}), "has version 7.0.15, not 7.4.0")
	require.Contains(t, fetch(target.Wanted{Version: "7.4"}), "specify the full version")
	require.Contains(t, fetch(target.Wanted{Version: "7.4.*"}), "7.4.*")
	require.Zero(t, m.callCount("micromamba"))

	require.Contains(t, fetch(target.Wanted{Version: "7.9.9"}), "micromamba says: cached==7.9.9 does not exist")
	fetched := fetch(target.Wanted{Version: "7.4.0"})
	require.FileExists(t, fetched)
	require.NoError(t, os.Remove(filepath.Join(m.bin, "micromamba")))
	require.Equal(t, fetched, fetch(target.Wanted{Version: "7.4.0"}))
}

func TestCondaFindsAServerInSbin(t *testing.T) {
	m := newFakeMachine(t)
	m.installTool("micromamba", `mkdir -p "$5/sbin"; touch "$5/sbin/daemon"; chmod +x "$5/sbin/daemon"`)
	wanted := target.Wanted{Version: "2.0.20"}

	loc, err := Conda{Name: "daemon"}.Fetch(t.Context(), wanted, io.Discard)
	require.NoError(t, err)
	require.FileExists(t, loc.Path)

	_, err = Conda{Name: "library"}.Fetch(t.Context(), wanted, io.Discard)
	require.ErrorContains(t, err, "package library has no program of that name")
}
