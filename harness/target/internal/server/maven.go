package server

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/assay-project/assay/harness/target"
)

// Maven is a Java program. An installation that the user names, or that Home names with the wanted
// version, is used as it is. Otherwise mvn fetches the jars. Location.Path is the directory of the
// jars, which JVM takes.
type Maven struct {
	Name    string
	Default string // version
	// Artifacts returns what a version needs, each as group:artifact:version. mvn adds what they
	// depend on.
	Artifacts func(version string) []string
	// Jar is how the name of a jar with the system's version starts, such as "kafka_" for
	// kafka_2.13-4.4.0.jar.
	Jar   string
	Home  string // variable that names an installation, such as KAFKA_HOME; empty: none
	Bytes int64  // about how much the jars have
	// Java returns the oldest Java that a version runs on, such as 17. nil: any.
	Java func(version string) int
	// Rehearse runs the program once, so that the JVM writes an archive of its classes. The archive
	// halves the time of each later start. If Rehearse fails, nodes start without it. nil: no archive.
	Rehearse func(ctx context.Context, r Rehearsal) error
}

var _ target.Server = Maven{}

// Locate implements target.Server.
func (m Maven) Locate(_ context.Context, w target.Wanted) (target.Location, error) {
	at, _, err := m.locate(w)
	return at, err
}

// locate also returns the place in the cache of jars that are not here.
func (m Maven) locate(w target.Wanted) (at target.Location, path string, err error) {
	if at, path, err = m.jars(w); err != nil {
		return at, "", err
	}
	oldest := 0
	if m.Java != nil {
		oldest = m.Java(at.Version)
	}
	if err := checkJava(oldest); err != nil {
		return at, "", fmt.Errorf("%s %s: %w", m.Name, at.Version, err)
	}
	if _, err := exec.LookPath("mvn"); at.Path == "" && err != nil {
		return at, "", fmt.Errorf("%s %s is not installed, and downloading it needs mvn: "+
			"install Maven (apt-get install maven), or specify an installation with --program", m.Name, at.Version)
	}
	return at, path, nil
}

func (m Maven) jars(w target.Wanted) (at target.Location, path string, err error) {
	version, err := wantedVersion(w)
	if err != nil {
		return at, "", err
	}
	if w.Program != "" {
		dir, found, err := m.installation(w.Program)
		if err != nil {
			return at, "", fmt.Errorf("--program: %w", err)
		}
		at, err = named(dir, found, version)
		return at, "", err
	}
	if home := os.Getenv(m.Home); home != "" {
		dir, found, err := m.installation(home)
		if err != nil {
			return at, "", fmt.Errorf("%s: %w", m.Home, err)
		}
		if matches(found, version) {
			return target.Location{Version: found, Path: dir, From: dir + " (" + m.Home + ")"}, "", nil
		}
	}
	if version == "" {
		version = m.Default
	}
	return inCache(m.Name, version, target.Location{From: "Maven Central", Bytes: m.Bytes})
}

// installation returns the absolute directory of an installation's jars, and their version.
func (m Maven) installation(home string) (dir, version string, err error) {
	if home, err = filepath.Abs(home); err != nil {
		return "", "", err
	}
	for _, sub := range []string{"libs", "lib", "libexec/libs", "."} {
		dir = filepath.Join(home, sub)
		entries, _ := os.ReadDir(dir) // most of them do not exist
		for _, e := range entries {
			name, isJar := strings.CutSuffix(e.Name(), ".jar")
			if !isJar || !strings.HasPrefix(name, m.Jar) {
				continue
			}
			// The version follows the first dash before a digit. Jars of tests or sources have a suffix.
			for rest, more := name, true; more; {
				if _, rest, more = strings.Cut(rest, "-"); target.CheckVersion(rest) == nil {
					if version == "" || len(rest) < len(version) {
						version = rest
					}
					break
				}
			}
		}
		if version != "" {
			return dir, version, nil
		}
	}
	return "", "", fmt.Errorf("%s is not an installation of %s (want a directory that contains %s*.jar, "+
		"directly or in libs or lib)", home, m.Name, m.Jar)
}

// Fetch implements target.Server.
func (m Maven) Fetch(ctx context.Context, w target.Wanted, progress io.Writer) (target.Location, error) {
	at, path, err := m.locate(w)
	if err != nil {
		return at, err
	}
	if at.Path == "" {
		err := once(ctx, path, progress, func(dir string) (string, error) {
			defer announce(progress, fmt.Sprintf("fetching %s %s from %s (about %d MB), once, into %s", m.Name, at.Version, at.From, m.Bytes>>20, path))()
			return m.download(ctx, dir, at.Version)
		})
		if err != nil {
			return at, fmt.Errorf("cannot fetch %s %s: check the version and the network, "+
				"or specify an installation with --program (%w)", m.Name, at.Version, err)
		}
		at = target.Location{Version: at.Version, Path: path, From: path, Cached: true}
	}
	if err := m.archive(ctx, at, progress); err != nil {
		if ctx.Err() != nil {
			return at, context.Cause(ctx)
		}
		fmt.Fprintf(progress, "%s will start more slowly, because its classes could not be archived: %v\n", m.Name, err)
	}
	return at, nil
}

// download has mvn copy the jars of a version into a directory in dir, and returns it.
func (m Maven) download(ctx context.Context, dir, version string) (string, error) {
	var pom strings.Builder
	pom.WriteString(`<project><modelVersion>4.0.0</modelVersion><groupId>assay</groupId><artifactId>server</artifactId>` +
		`<version>1</version><packaging>pom</packaging><dependencies>`)
	for _, artifact := range m.Artifacts(version) {
		parts := strings.Split(artifact, ":")
		if len(parts) != 3 {
			return "", fmt.Errorf("invalid artifact %q (want group:artifact:version)", artifact)
		}
		fmt.Fprintf(&pom, "<dependency><groupId>%s</groupId><artifactId>%s</artifactId><version>%s</version></dependency>", parts[0], parts[1], parts[2])
	}
	pom.WriteString("</dependencies></project>")
	if err := os.WriteFile(filepath.Join(dir, "pom.xml"), []byte(pom.String()), 0o644); err != nil {
		return "", err
	}
	jars := filepath.Join(dir, "jars")
	// -U: mvn would otherwise remember for a day that it once found nothing.
	// -C: Maven 3 would otherwise accept a download with a wrong checksum.
	cmd := tool(ctx, dir, "mvn", "-q", "-B", "-U", "-C", "dependency:copy-dependencies", "-DincludeScope=runtime", "-DoutputDirectory="+jars)
	if err := runTool(ctx, cmd); err != nil {
		return "", err
	}
	_, _, err := m.installation(jars)
	return jars, err
}
