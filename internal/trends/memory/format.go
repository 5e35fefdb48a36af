// Decodes and validates all formats of past.json.

package memory

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// currentFormat is the only format that is written. Format 1 has no number, and lists commands.
// Up to format 2, the reference broker had weak defaults.
const currentFormat = 3

// format is always encoded as currentFormat, so that the zero History is valid.
type format struct{}

func (format) MarshalJSON() ([]byte, error) { return json.Marshal(currentFormat) }

var errNewer = errors.New("a newer version of assay wrote it")

// UnmarshalJSON reads any format up to the current one.
func (h *History) UnmarshalJSON(b []byte) error {
	var header struct {
		Format int `json:"past_format"`
		Nights json.RawMessage
		Failed json.RawMessage
	}
	switch err := json.Unmarshal(b, &header); {
	case err != nil:
		return err
	case header.Format > currentFormat:
		return fmt.Errorf("%w (format %d, want up to %d)", errNewer, header.Format, currentFormat)
	case header.Format < 2 && header.Failed == nil:
		return errors.New(`"past_format" is missing or invalid`)
	case header.Nights == nil:
		return errors.New(`"nights" is missing`)
	}
	var stored struct {
		Problems []*Problem
		Nights   []Night
		Lists    map[string][]ListItem
		Failed   []failedCommand
	}
	if err := json.Unmarshal(b, &stored); err != nil {
		return err
	}
	*h = History{Nights: slices.DeleteFunc(stored.Nights, func(n Night) bool { return n.StartTime.IsZero() }), Lists: stored.Lists}
	for i, p := range stored.Problems {
		if p == nil || !idPattern.MatchString(p.ID) || len(p.Seen) == 0 || h.withID(p.ID) != nil {
			return fmt.Errorf("problem %d is invalid", i+1)
		}
		h.Problems = append(h.Problems, p)
	}
	for i := range stored.Failed {
		if err := h.migrate(&stored.Failed[i]); err != nil {
			return fmt.Errorf("failure %d: %w", i+1, err)
		}
	}
	for _, p := range h.Problems {
		if header.Format < 3 {
			p.stateVendorPreset()
		}
		if p.Command != nil && !isSafeCommand(p.Command) {
			p.Command, p.Skipped = nil, "its stored command is not a plain test of the reference broker"
		}
	}
	return nil
}

// stateVendorPreset gives an older plan or command the defaults with which it failed. Those of
// dledger mode have not changed, and swarm runs choose their own durability options.
func (p *Problem) stateVendorPreset() {
	if p.Plan != nil && p.Symptom.Target == referenceTarget && p.Plan.Mode != "dledger" {
		options := map[string]string{"preset": "vendor"}
		maps.Copy(options, p.Plan.Options)
		p.Plan.Options = options
	}
	isRun := len(p.Command) > 0 && p.Command[0] == "run"
	isUnaffected := slices.ContainsFunc(p.Command, func(arg string) bool { return arg == "dledger" || strings.HasPrefix(arg, "swarm") })
	if isRun && !isUnaffected {
		p.Command = append(p.Command, "--set", "preset=vendor")
	}
}

// failedCommand is an entry of format 1.
type failedCommand struct {
	Args  []string
	Looks string // "OUTCOME: MODE: REASON", where the reason may be a hunt's group ID
	Since string
	Tried time.Time
	Clean int
}

// migrate adds a problem without a symptom. It is identified when its command or group fails again.
func (h *History) migrate(f *failedCommand) error {
	since, err := time.Parse(time.DateOnly, f.Since)
	if err != nil {
		return err
	}
	first := Mark{Night: since}
	if i := slices.IndexFunc(h.Nights, func(n Night) bool { return n.Exit != 0 && date(n.StartTime) == f.Since }); i >= 0 {
		first = Mark{h.Nights[i].StartTime, Revision{Commit: h.Nights[i].Commit}}
	}
	_, description, _ := strings.Cut(f.Looks, ": ")
	mode, reason, _ := strings.Cut(description, ": ")
	command := strings.Join(f.Args, " ")
	s := CommandSighting(mode, command, reason+" (assay "+command+")", f.Args)
	s.Symptom.Detail = reason
	p := &Problem{
		ID: s.ID, Title: s.Title, Symptom: s.Symptom, Command: f.Args, First: first, Seen: []Seen{{Mark: first, Count: 1}},
		LastRerun: f.Tried, CleanReruns: f.Clean, Migrated: true,
	}
	if f.Clean > 0 {
		p.LastClean = f.Tried
	}
	if h.withID(p.ID) == nil {
		h.Problems = append(h.Problems, p)
	}
	return nil
}

var (
	idPattern = regexp.MustCompile(`^[a-z0-9][a-z0-9-]*$`)
	// safeCommand matches arguments, one per line, that test a new cluster of the reference broker.
	safeCommand = regexp.MustCompile(`^(run|matrix|hunt)(\n--any-settings|\n--env\n(sim|docker|linux|local)|\n--plan\n\w[\w/-]*(\.yaml)?|` +
		`\n--(mode|set|workload|nemesis|nodes|time|rate|clients|interval|seed|seeds|rows|shard|budget|accept)\n\w[\w.,:=/@+-]*)*$`)
)

func isSafeCommand(args []string) bool {
	hasLineBreak := slices.ContainsFunc(args, func(arg string) bool { return strings.Contains(arg, "\n") })
	return !hasLineBreak && safeCommand.MatchString(strings.Join(args, "\n"))
}
