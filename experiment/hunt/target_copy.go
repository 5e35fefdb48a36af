// Copies a target file into a group's directory, so that the report's command works wherever that is.

package hunt

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"unicode/utf8"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/files/atomicfile"
	"github.com/assay-project/assay/internal/output/secret"
)

const (
	targetDir          = "target" // in a group's directory
	maxNamedFilesBytes = 100_000_000
)

var (
	pathInOwnDir = regexp.MustCompile(`\{\{[^}]*\.dir\b[^}]*\}\}/?([\w.@+/-]*)`)
	relativePath = regexp.MustCompile(`[\w.@+-]+/[\w.@+/-]+`)
)

// copyTarget copies a target file and the files that it names next to it, and returns the value of
// --target for a command in groupDir. That is the original path if one of those files cannot be copied.
func copyTarget(groupDir string, f *target.UserFile) (string, error) {
	from, to := filepath.Dir(f.Path), filepath.Join(groupDir, targetDir)
	names := namedFiles(f)
	if !mayCopy(from, names) {
		return f.Path, nil
	}
	if err := os.RemoveAll(to); err != nil {
		return "", err
	}
	for _, name := range names {
		file := filepath.Join(to, name)
		if err := cmp.Or(os.MkdirAll(filepath.Dir(file), 0o700), copyFile(file, filepath.Join(from, name))); err != nil {
			return "", err
		}
	}
	copied := filepath.Join(targetDir, filepath.Base(f.Path)) // the file's name is part of a symptom's ID
	return copied, atomicfile.Write(filepath.Join(groupDir, copied), f.Text)
}

// namedFiles returns the paths that start at a target file's directory: those after {{.dir}}, and programs.
func namedFiles(f *target.UserFile) (names []string) {
	for _, match := range pathInOwnDir.FindAllStringSubmatch(string(f.Text), -1) {
		names = append(names, filepath.Clean(match[1]))
	}
	for _, name := range relativePath.FindAllString(string(f.Text), -1) {
		if _, err := exec.LookPath(filepath.Join(filepath.Dir(f.Path), name)); err == nil {
			names = append(names, filepath.Clean(name))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// mayCopy reports whether all names are regular files within dir, and not too large. Reports are meant to
// be shared, so a file that has a password or that other users cannot read, such as a key, is not copied.
func mayCopy(dir string, names []string) bool {
	var size int64
	for _, name := range names {
		info, err := os.Stat(filepath.Join(dir, name))
		if err != nil || !filepath.IsLocal(name) {
			return false
		}
		if isPublic := info.Mode().Perm()&0o004 != 0; !isPublic || !info.Mode().IsRegular() {
			return false
		}
		if size += info.Size(); size > maxNamedFilesBytes || hasSecret(filepath.Join(dir, name)) {
			return false
		}
	}
	return true
}

// hasSecret reports whether a file is text with a password. A program has such words among its messages.
func hasSecret(path string) bool {
	content, err := os.ReadFile(path)
	return err != nil || utf8.Valid(content) && secret.In(string(content))
}

// targetNote says which target file a report's command uses.
func targetNote(used string, f *target.UserFile) string {
	if used == f.Path {
		return "\nThe command below needs the directory of `" + f.Path + "`, because not all files that it names could be copied.\n"
	}
	return "\nThe directory `" + targetDir + "` has copies of the target file and of the files that it names next to it. " +
		"To test a change to those, or if they need other files, use `--target " + f.Path + "` below.\n"
}
