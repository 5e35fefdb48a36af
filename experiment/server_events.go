package experiment

import (
	"io/fs"
	"os"
	"time"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/records/serverlog"
)

// serverEvents counts the target's events in a run. It returns nil if they cannot be observed.
func (c Catalog) serverEvents(in *checkInput) map[string]int {
	m := in.manifest
	t, err := c.TargetOf(recordedTarget(m))
	hasLogs := in.dir != nil && m.Env != EnvExternal
	if err != nil || t.Events == nil || !hasLogs {
		return nil
	}
	events := t.Events(target.Config{Mode: m.Mode, Nodes: m.Nodes, Options: m.Options})
	return countEvents(os.DirFS(in.dir.NodesDir()), events)
}

// countEvents returns the number of log lines that show each event. It skips unreadable files.
func countEvents(logs fs.FS, events []target.Event) map[string]int {
	counts := make(map[string]int)
	for _, e := range events {
		counts[e.Name] = 0
	}
	_ = fs.WalkDir(logs, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return nil
		}
		log, err := logs.Open(path)
		if err != nil {
			return nil
		}
		defer log.Close()
		for line := range serverlog.Lines(log, time.Time{}) {
			for _, e := range events {
				if e.Matches(line.Text) {
					counts[e.Name]++
				}
			}
		}
		return nil
	})
	return counts
}
