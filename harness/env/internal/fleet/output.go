package fleet

import (
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/assay-project/assay/internal/records/serverlog"
)

// Limits on how much of a log's tail is read.
const (
	maxTailBytes  = 4 << 10 // for an error message
	maxCrashBytes = 1 << 20 // to find a panic, which may list every goroutine
)

var stackFrame = regexp.MustCompile(`(?m)^[ \t]+(at \S+\(.*|\.\.\. \d+ .*)\n?`)

// Output is the part of a node's log file that one process has written.
type Output struct {
	path        string
	startOffset int64
}

// OutputFromNow returns an Output that starts at the current end of a log file. The file need not
// exist yet.
func OutputFromNow(path string) Output {
	o := Output{path: path}
	if info, err := os.Stat(path); err == nil {
		o.startOffset = info.Size()
	}
	return o
}

// LastLines returns the last three lines of output, for error messages. It skips the frames of a Java
// stack trace and hex dumps, which follow their message.
func (o Output) LastLines() string {
	text, err := o.readTail(maxCrashBytes)
	if err != nil {
		return "its log cannot be read: " + err.Error()
	}
	text = stackFrame.ReplaceAllString(text, "")
	text = strings.Join(slices.DeleteFunc(strings.Split(text, "\n"), serverlog.IsHexDump), "\n")
	lines := strings.Split(strings.TrimSpace(text[max(0, len(text)-maxTailBytes):]), "\n")
	return strings.Join(lines[max(0, len(lines)-3):], "\n")
}

func (o Output) readTail(limit int64) (string, error) {
	f, err := os.Open(o.path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return "", err
	}
	from := max(o.startOffset, info.Size()-limit)
	text, err := io.ReadAll(io.NewSectionReader(f, from, max(0, info.Size()-from)))
	return string(text), err
}
