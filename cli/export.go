package cli

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/jepsen"
)

func (a *app) exportCommand() *cobra.Command {
	var (
		format string
		polls  bool
	)
	cmd := &cobra.Command{
		Use:   "export RUN|FILE",
		Short: "Export a run's history for other tools",
		Long: `Write a run's sends and reads to standard output. Replica scans are not exported.

The CSV format omits polls under load by default: they seek back and forth, so they would look like
duplicates and losses. --polls includes them, without a consumer group.`,
		Example: `  assay export runs/NAME > history.edn
  assay export runs/NAME --format csv > messages.csv`,
		Args: exactArgs(1, "one run directory or history file"),
		RunE: func(_ *cobra.Command, args []string) error {
			if format != "edn" && format != "csv" {
				return fmt.Errorf("unknown format %q (want edn or csv)", format)
			}
			if err := checkPathExists(args[0]); err != nil {
				return err
			}
			run, err := experiment.ReadRecorded(args[0])
			if err != nil {
				return err
			}
			switch {
			case run.Problem != "":
				return fmt.Errorf("%s cannot be exported: %s", args[0], run.Problem)
			case len(run.Sends) == 0:
				return fmt.Errorf("%s has no sends (want a run of a workload that sends messages)", args[0])
			case format == "edn":
				return jepsen.Write(a.stdout, run)
			}
			run = run.Retained()
			if slices.ContainsFunc(run.Parts, func(p *recorded.Part) bool { return p.Start > 0 || p.Over.Is() }) {
				fmt.Fprintln(a.stderr, "note: messages removed by retention or topic deletion are omitted, not lost")
			}
			if len(run.Txns) > 0 {
				fmt.Fprintln(a.stderr, "note: CSV has no transactions, so checking it finds no aborted reads; use --format edn")
			}
			return writeCSV(a.stdout, run, runStartTime(args[0]), polls)
		},
	}
	cmd.Flags().StringVar(&format, "format", "edn", "output format\n"+
		"edn: a jepsen.tests.kafka history\n"+
		"csv: one row per message sent, and one per message returned by a final read")
	cmd.Flags().BoolVar(&polls, "polls", false, "with --format csv: include messages returned by polls under load")
	return cmd
}

// runStartTime returns the start time of a run, or the Unix epoch if the run has no manifest.
func runStartTime(path string) time.Time {
	for _, dir := range []string{path, filepath.Dir(path)} {
		var m harness.Manifest
		if run, err := histories.OpenRun(dir); err == nil &&
			run.ReadJSON(histories.ManifestFile, &m) == nil && !m.Start.IsZero() {
			return m.Start.UTC()
		}
	}
	return time.Unix(0, 0).UTC()
}

// writeCSV writes a row for each message that was sent or read, in completion order.
func writeCSV(w io.Writer, run *recorded.Run, start time.Time, polls bool) error {
	out := csv.NewWriter(w)
	_ = out.Write([]string{"time", "event", "id", "status", "topic", "partition", "offset", "key", "producer", "consumer", "group"}) // out.Error is checked below
	groups := finalReadGroups(run)
	for invoke, done := range run.Walk() {
		op := cmp.Or(done, invoke)
		writeRow := func(event string, m histories.Message, status string, clientColumns [3]string) {
			if wasDeleted(run, invoke.Part, m) {
				return
			}
			offset, key := "", ""
			if m.Offset != histories.Unset {
				offset = strconv.FormatInt(m.Offset, 10)
			}
			if s := run.SendOf(m.Value); s >= 0 && run.Sends[s].Key != 0 {
				key = strconv.FormatInt(run.Sends[s].Key, 10)
			}
			_ = out.Write([]string{
				start.Add(time.Duration(op.Time)).Format("2006-01-02T15:04:05.000000000Z07:00"), event, strconv.FormatInt(m.Value, 10), status,
				escapeFormula(invoke.Topic), strconv.Itoa(int(invoke.Part)), offset, key, clientColumns[0], clientColumns[1], clientColumns[2],
			})
		}
		process := "process-" + strconv.Itoa(op.Process)
		switch {
		case op.F == histories.Send:
			for _, value := range invoke.Sent() {
				s := &run.Sends[run.SendOf(value)]
				status, offset := s.Type, s.Offset
				if t := run.Txn(s.Txn); t != nil && t.Outcome != histories.OK && status != histories.Fail {
					status, offset = t.Outcome, histories.Unset // an offset would count as an acknowledgement
				}
				writeRow("sent", histories.Message{Offset: offset, Value: value}, status.String(), [3]string{process, "", ""})
			}
		case len(run.Txns) > 0 && !op.ReadCommitted: // skipped: the read may return aborted records
		case op.Type == histories.OK && (op.F == histories.Poll && polls || op.F == histories.Final):
			for _, m := range op.Msgs {
				writeRow("read", m, "", [3]string{"", process, groups[op.Index]})
			}
		}
	}
	out.Flush()
	return out.Error()
}

// escapeFormula prefixes an apostrophe to text that a spreadsheet would evaluate as a formula. Text
// that starts with an apostrophe gets one too, so that different names stay different.
func escapeFormula(s string) string {
	if strings.IndexAny(strings.TrimSpace(s), "=+-@＝＋－＠'") == 0 {
		return "'" + s
	}
	return s
}

// wasDeleted reports whether a message was deleted deliberately: it kept its offset until the log
// start offset passed it, or its topic was deleted.
func wasDeleted(run *recorded.Run, partition int32, m histories.Message) bool {
	p, s := run.Part(partition), run.SendOf(m.Value)
	hasExpired := m.Offset != histories.Unset && m.Offset < p.Start && run.Replacement(p, m).Op == 0
	return p.Over.Is() || hasExpired || s >= 0 && (run.Sends[s].Removed || run.Late(s, partition))
}

// finalReadGroups returns the consumer group name to export for each response of a final read,
// keyed by its history index. A final read consumes a whole partition after the faults are healed.
// If a partition was read several times, each pass gets its own group. The last pass is named
// "final".
func finalReadGroups(run *recorded.Run) map[int64]string {
	groups := make(map[int64]string)
	for _, p := range run.Parts {
		for _, r := range p.Committed.Reads {
			groups[run.Reads[r].Done] = "final"
		}
		for i, chain := range slices.Backward(p.Finals) {
			name := "final"
			if earlier := len(p.Finals) - 1 - i; earlier > 0 {
				name = fmt.Sprintf("final-%d", earlier+1)
			}
			for _, r := range chain.Reads {
				groups[run.Reads[r].Done] = name
			}
		}
	}
	return groups
}
