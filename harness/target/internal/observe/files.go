package observe

import (
	"io/fs"
	"regexp"
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// FileEvent is a target.Event that a server does not log, but that leaves a file.
type FileEvent struct {
	Name string
	Path *regexp.Regexp // matches the file's path in a node's directory
	// MinFiles is how many files must match, if the server creates some in advance. 0 means one.
	MinFiles int
}

// Events returns the declarations of file events, for target.Target.Events.
func Events(events []FileEvent) (declared []target.Event) {
	for _, e := range events {
		declared = append(declared, target.Event{Name: e.Name})
	}
	return declared
}

// FileEventRecorder returns a target.System.Close that records an event once for each node that has
// its files. It misses files that were deleted before, or that it cannot list.
func FileEventRecorder(place target.Place, nodes []harness.NodeID, events []FileEvent) func() error {
	return func() error {
		if place.Files == nil {
			return nil
		}
		for _, n := range nodes {
			paths := listFiles(place.Files(n))
			for _, e := range events {
				others := slices.DeleteFunc(slices.Clone(paths), e.Path.MatchString)
				if len(paths)-len(others) >= max(1, e.MinFiles) {
					place.RecordEvent(e.Name)
				}
			}
		}
		return nil
	}
}

func listFiles(dir fs.FS) (paths []string) {
	_ = fs.WalkDir(dir, ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() { // the node is still running, so directories may vanish
			paths = append(paths, path)
		}
		return nil
	})
	return paths
}
