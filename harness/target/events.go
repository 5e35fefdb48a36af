package target

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

// Event is something that a server does rarely, such as taking a snapshot. A swarm run counts the
// events in its server logs, and a hunt lists those that no run reached. Events never affect a
// verdict.
type Event struct {
	Name string // a short clause, such as "a segment rolls"; a stable JSON key
	// Pattern matches the line that a node logs for the event, in its output or in Process.Logs. It
	// is nil if the target reports the event with Place.RecordEvent.
	Pattern *regexp.Regexp
	// Confirm reports whether a matching line shows the event, given the result of
	// Pattern.FindStringSubmatch. If Confirm is nil, every match does.
	Confirm func(submatches []string) bool
}

const recordedEventPrefix = "assay observed: "

// Matches reports whether a log line shows the event.
func (e Event) Matches(line string) bool {
	if e.Pattern == nil {
		return line == recordedEventPrefix+e.Name
	}
	submatches := e.Pattern.FindStringSubmatch(line)
	return submatches != nil && (e.Confirm == nil || e.Confirm(submatches))
}

// RecordEvent logs an Event that the target has observed itself, for example by an admin request.
// If the line cannot be written, the event counts as not reached.
func (p Place) RecordEvent(name string) {
	if p.LogDir == "" {
		return
	}
	f, err := os.OpenFile(filepath.Join(p.LogDir, "observed.txt"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return
	}
	defer f.Close()
	fmt.Fprintln(f, recordedEventPrefix+name)
}
