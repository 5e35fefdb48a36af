package server

import (
	"context"
	"encoding/xml"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/assay-project/assay/harness/target"
)

var (
	_ target.Published = Module{}
	_ target.Published = Maven{}
)

// neutralDir is a working directory without a project. In the temporary directory, another user could
// leave a go.mod or Maven extensions.
const neutralDir = "/"

// Versions lists the versions that the Go module proxy has. Package has to be the root of its
// module.
func (m Module) Versions(ctx context.Context) ([]string, error) {
	cmd := toolCommand(ctx, neutralDir, "go", "list", "-m", "-versions", m.Package)
	cmd.Env = append(os.Environ(), "GOFLAGS=", "GOWORK=off")
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list -m -versions %s: %w", m.Package, err)
	}
	return strings.Fields(strings.TrimPrefix(string(out), m.Package)), nil
}

// Versions lists the published versions of the first artifact. mvn has no command for that. But
// when it resolves the newest version, it saves each remote repository's version list in the local
// repository.
func (m Maven) Versions(ctx context.Context) ([]string, error) {
	group, rest, _ := strings.Cut(m.Artifacts(m.DefaultVersion)[0], ":")
	name, _, _ := strings.Cut(rest, ":")
	newest := "-Dartifact=" + group + ":" + name + ":RELEASE:pom"
	// With -X, mvn prints the path of its local repository. The newest version itself is not
	// needed.
	out, err := toolCommand(ctx, neutralDir, "mvn", "-X", "-B", "-U", "dependency:get", "-Dtransitive=false", newest).Output()
	local := regexp.MustCompile(`Using local repository at ([^\r\n]+)`).FindSubmatch(out)
	if local == nil {
		return nil, fmt.Errorf("mvn did not report its local repository (%w)", err)
	}
	return readMavenVersions(filepath.Join(string(local[1]), strings.ReplaceAll(group, ".", "/"), name))
}

// readMavenVersions reads the versions of an artifact from its directory in Maven's local
// repository.
func readMavenVersions(dir string) (versions []string, err error) {
	files, _ := filepath.Glob(filepath.Join(dir, "maven-metadata-*.xml")) // the pattern is valid
	for _, file := range files {
		var list struct {
			Versions []string `xml:"versioning>versions>version"`
		}
		text, err := os.ReadFile(file)
		if err == nil {
			err = xml.Unmarshal(text, &list)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		versions = append(versions, list.Versions...)
	}
	if len(versions) == 0 {
		return nil, fmt.Errorf("mvn wrote no version list to %s", dir)
	}
	return versions, nil
}
