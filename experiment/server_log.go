package experiment

import (
	"cmp"
	"io"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/serverlog"
	"github.com/assay-project/assay/report"
)

// findLogLine searches the entries that a server logged between from and to, measured from start. The
// patterns are in order of priority. It returns the last entry that matches the best matching
// pattern, or "" if none matches.
func findLogLine(log io.Reader, patterns []*regexp.Regexp, start time.Time, from, to time.Duration) (found string) {
	const maxLogDelay = time.Second // a server may log a change after others have seen it
	for line := range serverlog.Entries(serverlog.Lines(log, start)) {
		if line.At > to+maxLogDelay {
			break
		}
		if !line.Timed || line.At < from {
			continue
		}
		if i := slices.IndexFunc(patterns, func(p *regexp.Regexp) bool { return p.MatchString(line.Text) }); i >= 0 {
			found, patterns = line.Quote(), patterns[:i+1]
		}
	}
	return found
}

// serverLogs returns the logs of a run's nodes. A file is opened only when it is iterated.
func serverLogs(run *recorded.Run, dir *histories.Run, start time.Time) serverlog.Logs {
	logs, nodesDir := make(serverlog.Logs), os.DirFS(dir.NodesDir())
	for node, file := range serverlog.Files(nodesDir, ".") {
		logs[node] = serverlog.Open(run.Whole(), nodesDir, file, start, nil).Lines
	}
	return logs
}

// partitionNames returns the partitions that each word in a server's log may refer to.
func partitionNames(run *recorded.Run, workload string) map[string][]int32 {
	names := make(map[string][]int32)
	for part, topic := range run.Topics {
		for _, name := range serverlog.PartitionNames(cmp.Or(topic, workload), indexInTopic(run, part), part) {
			names[name] = append(names[name], part)
		}
	}
	return names
}

func indexInTopic(run *recorded.Run, part int32) int32 {
	return replay.PartitionsOf(run, nil).Index(part)
}

// ReadRecording reads a run directory or a history file for its time windows, which need no verdict.
// If only the nodes' events are unreadable, it returns both a recording without them and an error.
func ReadRecording(path string) (*report.Recording, error) {
	dir, r, err := readUnchecked(path)
	if err != nil {
		return nil, err
	}
	var files fs.FS
	if dir != nil {
		files = os.DirFS(dir.Dir())
	}
	return report.NewRecording(nil, r.run, files), r.eventsErr
}
