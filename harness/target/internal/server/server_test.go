//go:build unix

package server

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target"
)

// machine has an empty cache, and only the tools that a test gives it.
type machine struct {
	t   *testing.T
	bin string
}

func newMachine(t *testing.T) *machine {
	m := &machine{t, filepath.Join(t.TempDir(), "bin")}
	t.Setenv("PATH", m.bin)
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("JAVA_HOME", "")
	t.Setenv("BROKER_HOME", "")
	return m
}

// file writes an executable file, and returns its path.
func (m *machine) file(path, content string) string {
	require.NoError(m.t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(m.t, os.WriteFile(path, []byte(content), 0o755))
	return path
}

// tool puts a script on the PATH, which counts its calls.
func (m *machine) tool(name, script string) string {
	return m.file(filepath.Join(m.bin, name), "#!/bin/sh\nPATH=/bin:/usr/bin\necho >>\"$0.calls\"\n"+script+"\n")
}

func (m *machine) calls(name string) int {
	text, _ := os.ReadFile(filepath.Join(m.bin, name+".calls"))
	return len(text)
}

// java installs a java that writes the archive that it is asked for.
func (m *machine) java(version string) {
	m.tool("java", `for a; do case $a in -XX:ArchiveClassesAtExit=*) echo classes >"${a#*=}";; esac; done`)
	m.file(filepath.Join(m.bin, "..", "release"), `JAVA_VERSION="`+version+`"`)
}

// mvnCopies is a mvn that copies one jar, of the version in its pom.
const mvnCopies = `for a; do out=${a#*=}; done; mkdir "$out"
touch "$out/broker_2.13-$(sed 's|.*<version>\(.*\)</version></dependency>.*|\1|' pom.xml).jar"`

func broker() Maven {
	return Maven{
		Name: "broker", Default: "4.4.0", Jar: "broker_", Home: "BROKER_HOME", Bytes: 40 << 20, Java: func(string) int { return 17 },
		Artifacts: func(version string) []string { return []string{"org.example:broker_2.13:" + version} },
	}
}

func TestMavenFetchesOnce(t *testing.T) {
	m := newMachine(t)
	m.java("17.0.2")
	m.tool("mvn", mvnCopies)
	at, err := broker().Locate(t.Context(), target.Wanted{})
	require.NoError(t, err)
	require.Equal(t, target.Location{Version: "4.4.0", From: "Maven Central", Bytes: 40 << 20}, at)
	require.Zero(t, m.calls("mvn"))

	var all sync.WaitGroup
	progress := make([]bytes.Buffer, 4)
	for i := range progress {
		all.Go(func() {
			at, err := broker().Fetch(t.Context(), target.Wanted{Version: "4.0.1"}, &progress[i])
			assert.NoError(t, err)
			assert.FileExists(t, filepath.Join(at.Path, "broker_2.13-4.0.1.jar"))
		})
	}
	all.Wait()
	require.Equal(t, 1, m.calls("mvn"))
	said := ""
	for i := range progress {
		said += progress[i].String()
	}
	require.Equal(t, 1, strings.Count(said, "fetching broker 4.0.1 from Maven Central (about 40 MB)"), said)

	require.NoError(t, os.Remove(filepath.Join(m.bin, "mvn")))
	at, err = broker().Locate(t.Context(), target.Wanted{Version: "4.0.1"})
	require.NoError(t, err, "what is here needs no mvn")
	require.DirExists(t, at.Path)
}

func TestAFetchThatFailsLeavesNothing(t *testing.T) {
	m := newMachine(t)
	m.java("17")
	m.tool("mvn", mvnCopies+"\necho '[ERROR] Unknown host'; echo '[ERROR] Re-run with -X'; exit 1")
	_, err := broker().Fetch(t.Context(), target.Wanted{}, io.Discard)
	require.EqualError(t, err, "cannot fetch broker 4.4.0: check the version and the network, or specify an installation with --program (mvn says: [ERROR] Unknown host)")
	at, err := broker().Locate(t.Context(), target.Wanted{})
	require.NoError(t, err)
	require.Empty(t, at.Path)

	m.tool("mvn", mvnCopies)
	_, err = broker().Fetch(t.Context(), target.Wanted{}, io.Discard)
	require.NoError(t, err)
}

func TestWhatIsMissingIsSaid(t *testing.T) {
	m := newMachine(t)
	refused := func(s target.Server, want string) {
		t.Helper()
		_, err := s.Fetch(t.Context(), target.Wanted{}, io.Discard)
		require.ErrorContains(t, err, want)
	}
	refused(broker(), "java not found: install Java")
	m.java("1.8.0_402")
	refused(broker(), "is Java 8: install Java 17 or newer")
	m.java("21")
	refused(broker(), "downloading it needs mvn")
	refused(Module{Name: "queued", Default: "1.2.3"}, "building it needs Go")
	refused(Installed{Name: "cached", Install: "apt-get install cached"}, "install it (apt-get install cached)")
}

func TestVersionsAreOnlyText(t *testing.T) {
	m := newMachine(t)
	m.java("17")
	m.tool("mvn", mvnCopies)
	m.tool("go", "exit 1")
	for _, version := range []string{"../4.0.1", "4.0.1/..", "4.0.1</version>", "${env.HOME}", "-x", "latest", "[4,5)", "4.0.1\n", "4.0"} {
		for _, s := range []target.Server{broker(), Module{Name: "queued"}} {
			_, err := s.Fetch(t.Context(), target.Wanted{Version: version}, io.Discard)
			require.Error(t, err, version)
		}
	}
	require.Zero(t, m.calls("mvn")+m.calls("go"))
	for _, version := range []string{"4.0.1", "v2.12.1", "2.12.0-RC.3", "0.0.0-20250102033503-faa5f7b0171c"} {
		require.NoError(t, target.CheckVersion(version))
	}
}

func TestInstallations(t *testing.T) {
	m, home := newMachine(t), t.TempDir()
	m.java("17")
	m.tool("mvn", mvnCopies)
	for _, jar := range []string{"broker_2.13-3.9.1-sources.jar", "broker_2.13-3.9.1.jar", "other-7.0.0.jar"} {
		m.file(filepath.Join(home, "libs", jar), "")
	}
	locate := func(w target.Wanted) string {
		at, err := broker().Locate(t.Context(), w)
		if err != nil {
			return err.Error()
		}
		return at.Version + " " + at.Path
	}
	installed := "3.9.1 " + filepath.Join(home, "libs")
	require.Equal(t, installed, locate(target.Wanted{Program: home}))
	require.Contains(t, locate(target.Wanted{Program: home, Version: "4.0.1"}), "has version 3.9.1, not 4.0.1")
	require.Contains(t, locate(target.Wanted{Program: m.bin}), "is not an installation of broker")
	t.Setenv("BROKER_HOME", home)
	require.Equal(t, installed, locate(target.Wanted{}))
	require.Equal(t, installed, locate(target.Wanted{Version: "3.9"}))
	require.Equal(t, "4.0.1 ", locate(target.Wanted{Version: "4.0.1"}), "it would be fetched")
}

func TestClassesAreArchivedOnce(t *testing.T) {
	m := newMachine(t)
	m.java("17")
	m.tool("mvn", mvnCopies)
	s := broker()
	fetch := func() (args, said string) {
		var progress bytes.Buffer
		at, err := s.Fetch(t.Context(), target.Wanted{}, &progress)
		require.NoError(t, err)
		p, err := JVM(at.Path, 128)
		require.NoError(t, err)
		require.Equal(t, []string{"-cp", filepath.Join(at.Path, "*")}, p.Args[len(p.Args)-2:])
		return strings.Join(p.Args, " "), progress.String()
	}
	s.Rehearse = func(ctx context.Context, r Rehearsal) error {
		return r.Run(ctx, []string{"Main"}, func(ctx context.Context) error { <-ctx.Done(); return errors.New("no answer") })
	}
	args, said := fetch()
	require.NotContains(t, args, "SharedArchiveFile")
	require.Contains(t, said, "its classes could not be archived: no answer")

	s.Rehearse = func(ctx context.Context, r Rehearsal) error { return r.Run(ctx, []string{"Main"}, nil) }
	args, _ = fetch()
	require.Contains(t, args, "SharedArchiveFile")
	_, said = fetch()
	require.Empty(t, said)
	require.Equal(t, 2, m.calls("java"))
}

func TestModuleIsBuiltUnlessItIsInstalled(t *testing.T) {
	m, s := newMachine(t), Module{Name: "queued", Package: "example.org/queued/v2", Default: "2.1.0"}
	m.tool("go", `case $1 in get) echo "$2" >got;; build) cp got "$4";; esac`)
	installed := m.tool("queued", "echo queued: v2.0.5")
	at, err := s.Fetch(t.Context(), target.Wanted{}, io.Discard)
	require.NoError(t, err)
	require.Equal(t, target.Location{Version: "2.0.5", Path: installed, From: installed}, at)
	require.Zero(t, m.calls("go"))

	at, err = s.Fetch(t.Context(), target.Wanted{Version: "v2.1.1"}, io.Discard)
	require.NoError(t, err)
	require.Equal(t, "2.1.1", at.Version)
	built, err := os.ReadFile(at.Path)
	require.NoError(t, err)
	require.Equal(t, "example.org/queued/v2@v2.1.1\n", string(built))
}

func TestInstalledSaysItsVersion(t *testing.T) {
	m, s := newMachine(t), Installed{Name: "cached"}
	path := m.tool("cached", "echo Cached server v=7.0.15 sha=0")
	for _, w := range []target.Wanted{{}, {Version: "7.0"}, {Program: path}, {Program: filepath.Dir(m.bin)}} {
		at, err := s.Locate(t.Context(), w)
		require.NoError(t, err)
		require.Equal(t, target.Location{Version: "7.0.15", Path: path, From: path}, at)
	}
	mute := m.tool("mute", "exit 1")
	for w, want := range map[target.Wanted]string{
		{Version: "7.0.1"}:        "has version 7.0.15, not 7.0.1",
		{Program: path + ".gone"}: "no such file",
		{Program: t.TempDir()}:    "want the executable cached",
		{Program: mute}:           "cannot detect the version",
	} {
		_, err := s.Locate(t.Context(), w)
		require.ErrorContains(t, err, want)
	}
}

func TestMavenRejectsAWrongChecksum(t *testing.T) {
	m := newMachine(t)
	m.java("17")
	m.tool("mvn", `case " $* " in *" -C "*) echo '[ERROR] Checksum validation failed'; exit 1; esac`+"\n"+mvnCopies)
	_, err := broker().Fetch(t.Context(), target.Wanted{}, io.Discard)
	require.ErrorContains(t, err, "Checksum validation failed")
}

func TestFetchedServerIsMarkedAsCached(t *testing.T) {
	m := newMachine(t)
	m.java("17")
	m.tool("mvn", mvnCopies)
	for _, when := range []string{"just fetched", "found in the cache"} {
		at, err := broker().Fetch(t.Context(), target.Wanted{}, io.Discard)
		require.NoError(t, err)
		require.True(t, at.Cached, when)
		require.DirExists(t, at.From)
	}
}
