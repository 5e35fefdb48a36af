package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/models"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/jepsen"
	"github.com/assay-project/assay/report"
)

const asHelp = `

FILE may also be a history from Jepsen, Maelstrom, Knossos or Porcupine: EDN, JSON, Jepsen's log, or
a directory with a history.edn; - is standard input. --as selects the model if it cannot
be inferred from the operations. Only the log model has transactions.`

// asFlags are the flags for the history of another tool.
type asFlags struct {
	model, initial string
	independent    bool
}

func (f *asFlags) bind(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.model, "as", "", "check another tool's history against this `MODEL`\n"+strings.Join(models.Names(), "\n"))
	cmd.Flags().StringVar(&f.initial, "initial", "",
		"with --as: initial `VALUE` of a register or counter, or a bank's total, in EDN; "+
			"an explicit nil also checks reads of nil (default: nil or 0; for a bank, the first total read)")
	cmd.Flags().BoolVar(&f.independent, "independent", false, "with --as: treat every value as [key value], "+
		"even if this is not detected")
}

// applies reports whether the command line says that the history is another tool's.
func (f *asFlags) applies(path string) bool { return *f != asFlags{} || path == "-" }

// asResult is the object of `assay check --as --json`. It has every field of checkResult.
type asResult struct {
	checkResult
	Anomalies []asAnomaly `json:"anomalies"`
	Model     string      `json:"model"`
	Keys      int         `json:"keys"`
	Notes     []string    `json:"notes"`
}

// asAnomaly sums up the anomalies of one class.
type asAnomaly struct {
	judge.AnomalySummary
	Lines     []int          `json:"lines"`  // of the witnesses
	Values    []jepsen.Value `json:"values"` // in EDN
	Truncated bool           `json:"truncated"`
}

// checkAs judges the history of another tool. notOwn is why the file could not be judged as assay's
// own, if that was tried. It is the error if the file is no other tool's either.
func (a *app) checkAs(cmd *cobra.Command, path string, f *asFlags, notOwn error) error {
	began := time.Now()
	h, err := a.readForeign(path, notOwn)
	if err != nil {
		return err
	}
	for _, flag := range []string{"assume", "fail-on", "max-unavailable", "junit"} {
		if cmd.Flags().Changed(flag) {
			return fmt.Errorf("--%s applies only to assay histories: omit it", flag)
		}
	}
	opts := models.Options{Model: f.model, Independent: f.independent}
	if f.initial != "" {
		if opts.Initial, err = jepsen.ParseValue(f.initial); err != nil {
			return fmt.Errorf("--initial %q: %w (want a value in EDN, such as 0 or nil)", f.initial, err)
		}
	}
	timeout, _ := cmd.Flags().GetDuration("check-timeout") // checkCommand has both flags
	asJSON, _ := cmd.Flags().GetBool("json")
	ctx, cancel := context.WithTimeout(cmd.Context(), cmp.Or(timeout, a.catalog.Default().CheckTimeout))
	defer cancel()
	res, err := models.Check(ctx, h, opts)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	out := asResultOf(h, res)
	out.CheckMS = time.Since(began).Milliseconds()
	return a.answer(asJSON, out, out.Exit, func() error { return a.printf("%s", a.asText(h, res, &out, f.model == "")) })
}

// readForeign reads a file, standard input, or the history in a directory of Jepsen's store.
func (a *app) readForeign(path string, notOwn error) (*jepsen.History, error) {
	for _, name := range []string{"history.edn", "history.edn.gz", "history.txt"} {
		if _, err := os.Stat(filepath.Join(path, name)); err == nil {
			path = filepath.Join(path, name)
			break
		}
	}
	var data []byte
	switch info, err := os.Stat(path); {
	case path == "-":
		if data, err = io.ReadAll(a.stdin); err != nil {
			return nil, fmt.Errorf("reading standard input: %w", err)
		}
	case err != nil:
		return nil, cmp.Or(pathExists(path), err)
	case info.IsDir():
		return nil, cmp.Or(notOwn, fmt.Errorf("%s has no history.edn: for an assay run, omit --as or export the run first", path))
	case !info.Mode().IsRegular() && errors.Is(notOwn, histories.ErrForeign): // a pipe, which has been read
		return nil, fmt.Errorf("%w; use --as for another tool's history", notOwn)
	case !info.Mode().IsRegular() && notOwn != nil:
		return nil, notOwn
	default:
		if data, err = os.ReadFile(path); err != nil {
			return nil, err
		}
	}
	h, err := jepsen.Read(data)
	var atLine *histories.LineError
	switch {
	case err == nil:
		completePolls(h, path)
		return h, nil
	case notOwn != nil && (!errors.As(err, &atLine) || atLine.Line == 1 && !errors.Is(notOwn, histories.ErrForeign)):
		return nil, notOwn
	case errors.Is(err, jepsen.ErrNoHistory):
		var guess interface{ GuessedFormat() string }
		if own, _, why := histories.Read(bytes.NewReader(data)); len(own) > 0 {
			return nil, fmt.Errorf("%s is an assay history: pass its path without --as", path)
		} else if errors.As(why, &guess) {
			err = fmt.Errorf("%w: it looks like %s", err, guess.GuessedFormat())
		}
	}
	return nil, fmt.Errorf("%s: %w", path, err)
}

// completePolls takes missing poll results from the history.txt next to a history.edn.
func completePolls(h *jepsen.History, path string) {
	if h.Abridged || !h.LacksPollResults() {
		return
	}
	note := "Maelstrom records the results of final polls only in history.txt: check that file, or the run's directory"
	twin := filepath.Join(filepath.Dir(path), "history.txt")
	if strings.HasPrefix(filepath.Base(path), "history.edn") {
		data, _ := os.ReadFile(twin) // an unreadable file is no history, and the results stay unknown
		if text, err := jepsen.Read(data); err == nil && h.CopyPollResults(text) > 0 {
			note = "missing poll results were taken from " + twin + ", which has the same ops"
		}
	}
	h.Notes = append(h.Notes, note)
}

func asResultOf(h *jepsen.History, res *models.Result) asResult {
	out := asResult{Anomalies: []asAnomaly{}, Model: res.Model, Keys: res.Keys, Notes: append(append([]string{}, h.Notes...), res.Notes...)}
	out.Unknown, out.Incomplete = []string{}, []string{}
	switch res.Verdict() {
	case checker.Invalid:
		out.Exit, out.Incomplete = judge.ExitInvalid, append(out.Incomplete, res.Undecided...)
	case checker.Unknown:
		out.Exit, out.Unknown = judge.ExitUnknown, res.Undecided
	}
	out.Verdict = judge.VerdictName(out.Exit)
	for i := range h.Ops {
		out.Ops.Count(h.Ops[i].Type)
	}
	for _, found := range res.Anomalies {
		an := asAnomaly{Values: append([]jepsen.Value{}, found.Values...), Truncated: len(found.Values) == models.MaxValues && found.Count > models.MaxValues}
		an.Class, an.Count, an.Explanation = found.Class, int64(found.Count), found.Explanation
		for _, op := range found.Witnesses {
			for _, at := range places(op) {
				an.Witnesses, an.Lines = append(an.Witnesses, at.Index), append(an.Lines, at.Line)
			}
		}
		out.Anomalies = append(out.Anomalies, an)
	}
	return out
}

// places returns where a file has an op.
func places(op *jepsen.Op) (all []jepsen.Place) {
	for _, at := range []jepsen.Place{op.Invoke, op.Done} {
		if at.Line != 0 {
			all = append(all, at)
		}
	}
	return all
}

// asText returns the result for a terminal. Its last line has the verdict and the model.
func (a *app) asText(h *jepsen.History, res *models.Result, out *asResult, inferred bool) string {
	var b strings.Builder
	paragraph := func(indent int, format string, args ...any) {
		// What a file holds must not steer a terminal.
		text := strings.Join(strings.FieldsFunc(fmt.Sprintf(format, args...), unicode.IsControl), " ")
		for _, line := range report.Wrap(text, report.Width-indent) {
			fmt.Fprintf(&b, "%*s%s\n", indent, "", line)
		}
	}
	var found []string
	for _, an := range res.Anomalies {
		found = append(found, fmt.Sprintf("%d %s", an.Count, an.Class))
	}
	model, keys := res.Model, ""
	if inferred {
		model += " (inferred)"
	}
	if res.Keys > 1 {
		keys = fmt.Sprintf(" on %d keys", res.Keys)
	}
	paragraph(0, "read as %s; operations%s: %d ok, %d info, %d fail, %d nemesis",
		h.Format, keys, out.Ops.OK, out.Ops.Info, out.Ops.Fail, h.Nemesis)
	for _, note := range out.Notes {
		paragraph(0, "note: %s", note)
	}
	for _, an := range res.Anomalies {
		b.WriteString("\n")
		paragraph(0, "%s x %d%s", an.Class, an.Count, someOf(an.Values))
		paragraph(2, "%s", an.Explanation)
		for _, op := range an.Witnesses {
			var at []string
			for _, p := range places(op) {
				at = append(at, fmt.Sprintf("op %d (line %d)", p.Index, p.Line))
			}
			paragraph(4, "%s: %s", strings.Join(at, " to "), op)
		}
	}
	if len(res.Undecided) > 0 {
		b.WriteString("\nUndecided\n")
	}
	for _, reason := range res.Undecided {
		paragraph(2, "%s", reason)
	}
	b.WriteString("\n")
	nothing := map[int]string{judge.ExitValid: "no anomalies", judge.ExitUnknown: "inconclusive"}[out.Exit]
	paragraph(0, "%s (exit %d) as %s: %s", strings.ToUpper(out.Verdict), out.Exit, model, cmp.Or(strings.Join(found, ", "), nothing))
	return b.String()
}

// someOf lists the first of several values.
func someOf(values []jepsen.Value) (text string) {
	const most = 8
	if len(values) < 2 {
		return ""
	}
	for _, v := range values[:min(len(values), most)] {
		text += " " + v.Short()
	}
	if len(values) > most {
		text += " ..."
	}
	return ":" + text
}
