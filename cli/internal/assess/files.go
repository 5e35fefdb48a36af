package assess

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/target"
)

// maxConfigBytes limits a configuration file. The description of a large cluster's topics must fit.
const maxConfigBytes = 16 << 20

// readConfigFiles finds the target that recognizes the files, and returns their settings.
func readConfigFiles(flags experiment.Resolved, paths []string) (*target.Target, *target.Settings, error) {
	files, err := readFiles(paths)
	if err != nil {
		return nil, nil, err
	}
	readers := slices.DeleteFunc(withReaders(flags.Catalog().Targets), func(t *target.Target) bool {
		return t.ReadSettings == nil || flags.IsPinned("target") && t.Name != flags.Target
	})
	if len(readers) == 0 {
		return nil, nil, fmt.Errorf("target %s cannot read configuration files: give its options with --set", flags.Target)
	}
	return detectTarget(readers, files, flags.Options[target.OptVersion])
}

// detectTarget offers the files to each target. It returns the main system that they
// configure, and its settings.
func detectTarget(readers []*target.Target, files []target.UserFile, version string) (system *target.Target, found *target.Settings, _ error) {
	var invalid, unrecognized error
	for _, t := range readers {
		switch settings, err := t.ReadSettings(files, version); {
		case errors.Is(err, target.ErrOtherSystem):
			unrecognized = cmp.Or(unrecognized, err)
		case err != nil:
			invalid = cmp.Or(invalid, err)
		case !settings.Secondary:
			return t, settings, nil
		default:
			system, found = t, settings
		}
	}
	if invalid != nil || found == nil {
		return nil, nil, cmp.Or(invalid, unrecognized)
	}
	return system, found, nil
}

// readFiles reads the configuration files of a real system.
func readFiles(paths []string) ([]target.UserFile, error) {
	var files []target.UserFile
	for _, path := range paths {
		text, err := readConfigFile(path)
		if err != nil {
			return nil, err
		}
		files = append(files, target.UserFile{Path: path, Text: text})
	}
	return files, nil
}

func readConfigFile(path string) ([]byte, error) {
	if strings.Contains(path, "://") { // it may contain a password
		return nil, errors.New("a configuration file cannot be a URL: download it first")
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxConfigBytes+1))
	if len(text) > maxConfigBytes {
		return nil, fmt.Errorf("%s has more than %d MiB, the limit for a configuration file", path, maxConfigBytes>>20)
	}
	return text, err
}
