// The files of a Compose project, before Compose reads them.

package docker

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/assay-project/assay/internal/files/yamlfile"
)

// The names that Compose looks for without --file, in its order.
const (
	defaultFiles  = "compose.yaml compose.yml docker-compose.yml docker-compose.yaml"
	overrideFiles = "compose.override.yml compose.override.yaml docker-compose.override.yml docker-compose.override.yaml"
)

// projectFiles returns the absolute paths to pass to Compose. A single file with a default name
// gets its override file, whose name is also returned.
func projectFiles(given []string) (files []string, override string, err error) {
	if len(given) == 1 && containsWord(defaultFiles, filepath.Base(given[0])) {
		for name := range strings.FieldsSeq(overrideFiles) {
			path := filepath.Join(filepath.Dir(given[0]), name)
			if _, err := os.Stat(path); err == nil {
				given, override = []string{given[0], path}, name
				break
			}
		}
	}
	seen := make(map[string]bool)
	for i, name := range given {
		path, err := filepath.Abs(name)
		if err != nil {
			return nil, "", err
		}
		files = append(files, path)
		if err := checkYAML(path, filepath.Dir(files[0]), seen); err != nil {
			if i > 0 { // the caller's error already names the first file
				err = fmt.Errorf("%s: %w", name, err)
			}
			return nil, "", err
		}
	}
	return slices.Compact(files), override, nil
}

// checkYAML applies the limits of yamlfile to a file, and to the local files that it includes or
// extends. Their paths are relative to dir.
func checkYAML(path, dir string, seen map[string]bool) error {
	if seen[realPath(path)] {
		return nil
	}
	seen[realPath(path)] = true
	text, err := readComposeFile(path)
	if err != nil {
		return err
	}
	roots, err := yamlfile.Documents(text)
	if err != nil {
		return err
	}
	for _, ref := range slices.Concat(nodesAt(roots, "include"),
		nodesAt(roots, "include", "path"), nodesAt(roots, "services", "*", "extends", "file")) {
		other := ref.Value
		if !filepath.IsAbs(other) {
			other = filepath.Join(dir, other)
		}
		if info, err := os.Stat(other); err != nil || info.IsDir() {
			continue // Compose resolves URLs and variables, and reports missing files
		}
		if err := checkYAML(other, filepath.Dir(other), seen); err != nil {
			return fmt.Errorf("%s: %w", ref.Value, err)
		}
	}
	return nil
}

func readComposeFile(path string) (string, error) {
	switch info, err := os.Stat(path); {
	case err != nil:
		return "", errors.Unwrap(err)
	case info.IsDir():
		return "", errors.New("it is a directory (want a Compose file)")
	case !info.Mode().IsRegular():
		return "", errors.New("it is not a regular file, so Compose cannot read it after assay")
	}
	file, err := os.Open(path)
	if err != nil {
		return "", errors.Unwrap(err)
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, yamlfile.MaxBytes+1))
	return string(data), err
}

// nodesAt returns the values under a path of keys, through lists, aliases and merges. "*" is any key.
func nodesAt(nodes []*yaml.Node, keys ...string) (found []*yaml.Node) {
	for _, n := range nodes {
		n = cmp.Or(n.Alias, n)
		switch {
		case n.Kind == yaml.SequenceNode:
			found = append(found, nodesAt(n.Content, keys...)...)
		case len(keys) == 0:
			found = append(found, n)
		default:
			for pair := range slices.Chunk(n.Content, 2) {
				if pair[0].Value == "<<" {
					found = append(found, nodesAt(pair[1:], keys...)...)
				} else if keys[0] == "*" || pair[0].Value == keys[0] {
					found = append(found, nodesAt(pair[1:], keys[1:]...)...)
				}
			}
		}
	}
	return found
}
