// This file describes the exit codes of every command, for its help.

package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/checker/judge"
)

// exitCodeRow says what the exit codes of some commands mean. A code without a meaning is not used.
// Every command also exits 1 after an error.
type exitCodeRow struct {
	commands                           []string // a subcommand without a row has its parent's
	valid, unknown, invalid, permitted string
}

func exitCodeTable() []exitCodeRow {
	return []exitCodeRow{{
		commands:  []string{"run"},
		valid:     "VALID: no anomaly was found",
		unknown:   "UNKNOWN: the run is inconclusive; with `--symptom`, also if only other violations occurred",
		invalid:   "INVALID: a guarantee was violated, or a gate failed",
		permitted: "PERMITTED: the configuration allows all anomalies",
	}, {
		commands:  []string{"check"},
		valid:     "VALID: no anomaly was found",
		unknown:   "UNKNOWN: the check is inconclusive, or messages are not read yet",
		invalid:   "INVALID: an anomaly is not allowed, or a gate failed",
		permitted: "PERMITTED: the configuration or `--allow` allows all anomalies",
	}, {
		commands:  []string{"hunt"},
		valid:     "No failure, except accepted ones",
		unknown:   "Interrupted, a promise was not tested, or at least half of the runs were inconclusive",
		invalid:   "A failure that is not accepted, even if the harness failed in another run",
		permitted: "A run had allowed anomalies",
	}, {
		commands: []string{"service"},
		valid:    "The guarantee held",
		unknown:  "Inconclusive, for example because the service fails without faults, or a round that applies never fired",
		invalid:  "The guarantee was violated, or the service stalled",
	}, {
		commands: []string{"contract"},
		valid:    "The risks were printed, however serious they are",
		unknown:  "With `--bootstrap`: no topic was checked, or some could not be",
	}, {
		commands: []string{"compare"},
		valid:    "Every run is VALID or PERMITTED",
		unknown:  "A run is inconclusive",
		invalid:  "A configuration violated its guarantee",
	}, {
		commands: []string{"matrix"},
		valid:    "Every row that can run on this machine passed",
		unknown:  "A row is inconclusive",
		invalid:  "A row failed",
	}, {
		commands: []string{"replay"},
		valid:    "Reproduced, whatever the run's verdict",
		unknown:  "Diverged or interrupted; a simulation diverges unless it is byte-identical",
	}, {
		commands:  []string{"shrink"},
		unknown:   "The smallest run is UNKNOWN",
		invalid:   "The smallest run is INVALID",
		permitted: "The smallest run is PERMITTED",
	}, {
		commands: []string{"fixed"},
		valid:    "Fixed",
		unknown:  "Inconclusive, for example because the bad build never failed",
		invalid:  "Not fixed",
	}, {
		commands: []string{"bisect"},
		valid:    "The version was found",
		unknown:  "Inconclusive, for example because neither end failed",
		invalid:  "Both ends fail",
	}, {
		commands: []string{"findings run"},
		valid:    "Every finding is AS STATED",
		unknown:  "Interrupted, or too few runs were conclusive",
		invalid:  "A finding is NOT AS STATED, or a run had an unexpected violation",
	}, {
		commands: []string{"cluster"},
		valid:    "Success",
		unknown:  "A check had nothing to check, such as `cluster processed` without reports",
		invalid:  "A check failed, such as `cluster stored`",
	}, {
		commands: []string{"show", "export", "serve", "corpus"},
		valid:    "Success, whatever the run's verdict",
	}, {
		commands: []string{"admin", "bench", "clean", "completion", "explain", "findings", "help", "list", "node", "version"},
		valid:    "Success",
	}}
}

// meanings returns the descriptions, indexed by exit code.
func (r exitCodeRow) meanings() []string {
	return []string{
		judge.ExitValid:     r.valid,
		judge.ExitError:     "Error: incorrect usage or input, or the harness failed",
		judge.ExitUnknown:   r.unknown,
		judge.ExitInvalid:   r.invalid,
		judge.ExitPermitted: r.permitted,
	}
}

// commandName returns the path of a command without the program's name, such as "findings run".
func commandName(cmd *cobra.Command) string {
	return strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" ")
}

// exitCodesOf returns the row of a command. The root and hidden commands have none.
func exitCodesOf(cmd *cobra.Command) (row exitCodeRow, found bool) {
	for ; cmd.HasParent(); cmd = cmd.Parent() {
		for _, row := range exitCodeTable() {
			if slices.Contains(row.commands, commandName(cmd)) {
				return row, true
			}
		}
	}
	return row, false
}

// exitCodesHelp returns the section on exit codes of a command's help, or "" if it has no row.
func exitCodesHelp(cmd *cobra.Command) string {
	row, found := exitCodesOf(cmd)
	if !found {
		return ""
	}
	text := "\nExit codes:\n"
	for code, meaning := range row.meanings() {
		if meaning != "" {
			text += wrapHanging(fmt.Sprintf("  %d  ", code), strings.ReplaceAll(meaning, "`", ""))
		}
	}
	return text
}
