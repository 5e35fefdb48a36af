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
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"golang.org/x/text/encoding"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/models"
	"github.com/assay-project/assay/cli/internal/userlog"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/jepsen"
	"github.com/assay-project/assay/internal/files/textfile"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/report"
)

const foreignHelp = `

FILE may also be a history from Jepsen, Maelstrom, Knossos or Porcupine: EDN, JSON, Jepsen's log, or
a directory with a history.edn; - is standard input. --as selects the model if it cannot
be inferred from the operations. Only the log model has transactions.`

// foreignFlags are the flags for checking a foreign history: one that another tool, such as Jepsen,
// recorded.
type foreignFlags struct {
	model, initial string
	independent    bool
	ignoreNilReads bool

	gate *gateFlags // for --junit
	logs *logFlags  // for --allow, --html and --encoding
}

func (f *foreignFlags) bind(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.model,
		"as", "", "check another tool's history against this `MODEL`\n"+models.Help())
	cmd.Flags().StringVar(&f.initial, "initial", "",
		"with --as: initial `VALUE` of a register or counter, or a bank's total, in EDN "+
			"(default: nil or 0; for a bank, the first total read)")
	cmd.Flags().BoolVar(&f.ignoreNilReads, "ignore-nil-reads", false, "with --as: let a register return nil at any time, as Knossos does")
	cmd.Flags().BoolVar(&f.independent, "independent", false, "with --as: treat every value as [key value], "+
		"even if this is not detected")
}

func (f *foreignFlags) anySet() bool {
	return f.model != "" || f.initial != "" || f.independent || f.ignoreNilReads
}

// isForeign reports whether the flags or the path mark the input as a foreign history.
func (f *foreignFlags) isForeign(path string) bool { return f.anySet() || path == "-" }

// foreignResult is the output of `assay check --as --json`. It has every field of checkResult.
type foreignResult struct {
	checkResult
	Anomalies []foreignAnomaly `json:"anomalies"`
	Model     string           `json:"model"`
	Keys      int              `json:"keys"`
	Notes     []string         `json:"notes"`
}

// foreignAnomaly summarizes the anomalies of one class.
type foreignAnomaly struct {
	judge.AnomalySummary
	Lines     []int          `json:"lines"`  // line numbers of the operations that prove the anomaly
	Values    []jepsen.Value `json:"values"` // in EDN
	Truncated bool           `json:"truncated"`
}

// checkForeign checks another tool's history. nativeErr is the error from loading the file as an
// assay history, or nil if that was not tried. It is returned if the file is not a foreign history
// either.
func (a *app) checkForeign(cmd *cobra.Command, path string, f *foreignFlags, nativeErr error) error {
	start := time.Now()
	h, err := a.readForeign(path, f.logs.Encoding, nativeErr)
	if err != nil {
		return err
	}
	for _, flag := range []string{"assume", "fail-on", "max-unavailable"} {
		if cmd.Flags().Changed(flag) {
			return fmt.Errorf("--%s applies only to assay histories: omit it", flag)
		}
	}
	opts := models.Options{
		Model: f.model, Independent: f.independent, IgnoreNilReads: f.ignoreNilReads,
		AllowUnread: slices.Contains(f.logs.Allow, string(userlog.NotReadYet)),
	}
	if f.initial != "" {
		if opts.Initial, err = jepsen.ParseValue(f.initial); err != nil {
			return fmt.Errorf("--initial %q: %w (want a value in EDN, such as 0 or nil)", f.initial, err)
		}
	}
	timeout, _ := cmd.Flags().GetDuration("check-timeout") // checkCommand defines both flags
	asJSON, _ := cmd.Flags().GetBool("json")
	ctx, cancel := context.WithTimeout(cmd.Context(), cmp.Or(timeout, a.catalog.Default().CheckTimeout))
	defer cancel()
	res, err := models.Check(ctx, h, opts)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if err := validateAllowed(f.logs.Allow, res.Model); err != nil {
		return err
	}
	out := newForeignResult(h, res, f.logs.Allow)
	out.CheckMS = time.Since(start).Milliseconds()
	s := out.summary(res)
	writeReport := func(w io.Writer) error { return report.ImportedHTML(w, &s, res, out.Notes) }
	if err := cmp.Or(f.logs.writeHTML(writeReport), f.gate.writeJUnit(&s)); err != nil {
		return err
	}
	return a.printResult(asJSON, out, out.Exit, func() error {
		return a.printf("%s", a.foreignResultText(h, res, &out, f.model == ""))
	})
}

// validateAllowed accepts only the anomalies after which a model still checks everything else.
func validateAllowed(allowed []string, model string) error {
	want := []string{string(checker.Duplicate), string(userlog.NotReadYet)}
	if slices.Contains([]string{"set", "set-full", "total-queue"}, model) {
		want = append(want, string(checker.AbortedRead))
	}
	for _, kind := range allowed {
		if !slices.Contains(want, kind) {
			return fmt.Errorf("--allow %s: only %s can be allowed in the %s model", kind, text.Or(want), model)
		}
		if model == "queue" && kind == string(checker.Duplicate) {
			return errors.New("--allow duplicate: a queue with duplicates has no order to check (want --as unordered-queue or total-queue)")
		}
	}
	return nil
}

// summary returns the result in the form that the reports of all runs take.
func (r *foreignResult) summary(res *models.Result) judge.Summary {
	s := judge.Summary{Verdict: r.Verdict, Exit: r.Exit, Unknown: r.Unknown, Incomplete: r.Incomplete, Ops: r.Ops}
	for i := range r.Anomalies {
		an := r.Anomalies[i].AnomalySummary
		for _, op := range res.Anomalies[i].Witnesses {
			an.Explanation += "\n" + foreignOpText(op)
		}
		s.Anomalies = append(s.Anomalies, an)
	}
	return s
}

// readForeign reads a history from a file, from standard input, or from a Jepsen store directory.
func (a *app) readForeign(path string, enc encoding.Encoding, nativeErr error) (*jepsen.History, error) {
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
		return nil, cmp.Or(checkPathExists(path), err)
	case info.IsDir():
		return nil, cmp.Or(nativeErr,
			fmt.Errorf("%s has no history.edn: for an assay run, omit --as or export the run first", path))
	case !info.Mode().IsRegular() && errors.Is(nativeErr, histories.ErrForeign): // a pipe that was already consumed
		return nil, fmt.Errorf("%w; use --as for another tool's history", nativeErr)
	case !info.Mode().IsRegular() && nativeErr != nil:
		return nil, nativeErr
	default:
		if data, err = os.ReadFile(path); err != nil {
			return nil, err
		}
	}
	h, err := jepsen.Read(data, enc)
	var lineErr *histories.LineError
	switch {
	case err == nil:
		fillPollResults(h, path, enc)
		return h, nil
	case nativeErr != nil && !errors.Is(err, textfile.ErrInvalid) &&
		(!errors.As(err, &lineErr) || lineErr.Line == 1 && !errors.Is(nativeErr, histories.ErrForeign)):
		return nil, nativeErr
	case errors.Is(err, jepsen.ErrNoHistory):
		var guess interface{ GuessedFormat() string }
		if native, _, readErr := histories.Read(bytes.NewReader(data)); len(native) > 0 {
			return nil, fmt.Errorf("%s is an assay history: pass its path without --as", path)
		} else if errors.As(readErr, &guess) {
			err = fmt.Errorf("%w: it looks like %s", err, guess.GuessedFormat())
		}
	}
	return nil, fmt.Errorf("%s: %w", path, err)
}

// fillPollResults takes missing poll results from the history.txt next to a history.edn.
func fillPollResults(h *jepsen.History, path string, enc encoding.Encoding) {
	if h.Abridged || !h.LacksPollResults() {
		return
	}
	note := "Maelstrom records the results of final polls only in history.txt: check that file, or the run's directory"
	textPath := filepath.Join(filepath.Dir(path), "history.txt")
	if strings.HasPrefix(filepath.Base(path), "history.edn") {
		data, _ := os.ReadFile(textPath) // if the file is unreadable, the results stay unknown
		if text, err := jepsen.Read(data, enc); err == nil && h.CopyPollResults(text) > 0 {
			note = "missing poll results were taken from " + textPath + ", which has the same ops"
		}
	}
	h.Notes = append(h.Notes, note)
}

func newForeignResult(h *jepsen.History, res *models.Result, allowed []string) foreignResult {
	out := foreignResult{
		Anomalies: []foreignAnomaly{},
		Model:     res.Model,
		Keys:      res.Keys,
		Notes:     append(append([]string{}, h.Notes...), res.Notes...),
	}
	outcome := judge.NewOutcome()
	outcome.AddUndecided(res.Undecided...)
	for i := range h.Ops {
		out.Ops.Count(h.Ops[i].Type)
	}
	for _, found := range res.Anomalies {
		an := foreignAnomaly{
			Values:    append([]jepsen.Value{}, found.Values...),
			Truncated: len(found.Values) == models.MaxValues && found.Count > models.MaxValues,
		}
		an.Class, an.Count, an.Explanation = found.Class, int64(found.Count), found.Explanation
		if an.Permitted = slices.Contains(allowed, string(found.Class)); an.Permitted {
			outcome.Worsen(judge.ExitPermitted)
		} else {
			outcome.Worsen(judge.ExitInvalid)
		}
		for _, op := range found.Witnesses {
			for _, loc := range opLocations(op) {
				an.Witnesses, an.Lines = append(an.Witnesses, loc.Index), append(an.Lines, loc.Line)
			}
		}
		out.Anomalies = append(out.Anomalies, an)
	}
	out.Verdict, out.Exit, out.Unknown, out.Incomplete = outcome.Verdict, outcome.Exit, outcome.Unknown, outcome.Incomplete
	return out
}

// opLocations returns the file locations of an operation's invocation and completion, omitting a
// missing one.
func opLocations(op *jepsen.Op) (all []jepsen.Place) {
	for _, loc := range []jepsen.Place{op.Invoke, op.Done} {
		if loc.Line != 0 {
			all = append(all, loc)
		}
	}
	return all
}

// foreignOpText describes an operation with its locations.
func foreignOpText(op *jepsen.Op) string {
	var locations []string
	for _, p := range opLocations(op) {
		locations = append(locations, fmt.Sprintf("op %d (line %d)", p.Index, p.Line))
	}
	return strings.Join(locations, " to ") + ": " + op.String()
}

// foreignResultText formats the result for a terminal. Its last line has the verdict and the model.
func (a *app) foreignResultText(h *jepsen.History, res *models.Result, out *foreignResult, inferred bool) string {
	var b strings.Builder
	paragraph := func(indent int, format string, args ...any) {
		b.WriteString(wrapIndented(indent, text.Printable(fmt.Sprintf(format, args...))))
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
		paragraph(0, "%s x %d%s", an.Class, an.Count, sampleValuesText(an.Values))
		paragraph(2, "%s", an.Explanation)
		for _, op := range an.Witnesses {
			paragraph(4, "%s", foreignOpText(op))
		}
	}
	if len(res.Undecided) > 0 {
		b.WriteString("\nUndecided\n")
	}
	for _, reason := range res.Undecided {
		paragraph(2, "%s", reason)
	}
	b.WriteString("\n")
	fallback := map[int]string{judge.ExitValid: "no anomalies", judge.ExitUnknown: "inconclusive"}[out.Exit]
	paragraph(0, "%s (exit %d) as %s: %s",
		strings.ToUpper(out.Verdict), out.Exit, model, cmp.Or(strings.Join(found, ", "), fallback))
	return b.String()
}

// sampleValuesText lists the first few values. It returns "" for fewer than two values.
func sampleValuesText(values []jepsen.Value) (text string) {
	const maxShown = 8
	if len(values) < 2 {
		return ""
	}
	for _, v := range values[:min(len(values), maxShown)] {
		text += " " + v.Short()
	}
	if len(values) > maxShown {
		text += " ..."
	}
	return ":" + text
}
