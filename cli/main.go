// Package cli implements the assay command line. A program with custom targets, workloads, faults
// or environments gets the same commands by passing its catalog to Main.
//
// The package only parses flags and prints results. Package experiment runs and checks experiments.
//
// The same binary also runs as the process of a simulation, as a node of the reference broker, and
// as the agent inside a node's container. So main must call Main first, and must not read the
// arguments or start anything before that.
package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/internal/output/secret"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/process/listflag"
	"github.com/assay-project/assay/internal/process/program"
	"github.com/assay-project/assay/report"
)

// version is set by the linker (-X github.com/assay-project/assay/cli.version=...). Without it, the
// version comes from the build information of the binary.
var version = ""

// Main runs the command line with the components of the given catalog, then exits the process. Call
// it first in main.
func Main(catalog experiment.Catalog) {
	program.EnterCommandLine()
	sim.ChildMain(catalog.SimHandlers()) // a simulation runs in a child process of this program
	a := &app{
		catalog: catalog,
		stdin:   os.Stdin, stdout: os.Stdout, stderr: os.Stderr,
		term: detectTerminal(os.Stdout), errTerm: detectTerminal(os.Stderr),
	}
	a.runAndExit(os.Args[1:])
}

// runAndExit runs a command line, in a supervised child process if necessary, and then exits the
// process.
func (a *app) runAndExit(args []string) {
	// A container built FROM scratch has no temporary directory. If creating it fails, the code
	// that needs it reports the error later.
	_ = os.MkdirAll(os.TempDir(), 0o777|os.ModeSticky)
	if a.connectToSupervisor(); a.needsSupervisor(args) {
		os.Exit(a.reexecSupervised(args))
	}
	ballast := newGCBallast(args)
	code := a.executeWithRecovery(context.Background(), args)
	runtime.KeepAlive(ballast)
	a.exit(code)
}

// app holds the state of one CLI invocation. Commands use its streams instead of the process's, so
// that tests can capture their output.
type app struct {
	catalog         experiment.Catalog
	stdin           io.Reader
	stdout, stderr  io.Writer
	term, errTerm   report.Terminal // terminal properties of stdout and stderr
	clusters        clusterRegistry
	secrets         *secret.Set // of the command line and the environment; nil before execute
	defaultProgress *progress   // see startDefaultProgress; nil if no line is shown
	seed            uint64      // the run's seed, or 0 if it is not yet known
	supervisor      *os.File    // pipe to the supervisor; nil if there is none
}

// detectTerminal returns the width and color support of f, or the zero value if f is not a
// terminal. An unknown width defaults to 80 columns.
func detectTerminal(f *os.File) report.Terminal {
	fd := int(f.Fd())
	if !term.IsTerminal(fd) {
		return report.Terminal{}
	}
	width, _, err := term.GetSize(fd)
	if err != nil || width <= 0 {
		width = 80
	}
	return report.Terminal{Color: os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb", Width: width}
}

// exitError sets the exit code without printing an error message. The command has already printed
// its result.
type exitError int

func (e exitError) Error() string { return fmt.Sprintf("exit %d", int(e)) }

// exitWith returns an exitError for code, or nil if code is 0.
func exitWith(code int) error {
	if code == 0 {
		return nil
	}
	return exitError(code)
}

// execute runs one command and returns its exit code. Any error other than an exitError is printed
// on standard error, and gives exit code 1. With --json, the error is also printed as a
// JSON object on standard output.
func (a *app) execute(ctx context.Context, args []string) int {
	root := a.rootCommand()
	if isCompletionRequest(args) {
		a.registerCompletions(root)
		args = redirectRunFlags(args)
	}
	revealed, err := a.learnSecrets(args)
	root.SetArgs(revealed)
	stop, hasStarted := func() {}, false
	root.PersistentPreRun = func(cmd *cobra.Command, _ []string) { stop, hasStarted = a.startDefaultProgress(cmd), true }
	cmd := root
	if err == nil {
		cmd, err = root.ExecuteContextC(ctx)
	}
	stop()
	var code exitError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &code):
		return int(code)
	}
	failure := a.secrets.MaskError(withSuggestion(cmd, err))
	err = errors.Join(a.printJSONError(args, failure), writeJUnitError(cmd, hasStarted, failure))
	a.printError(errorText(failure))
	if err != nil {
		a.printError(oneLine(err))
	}
	return 1
}

// wantsJSON reports whether --json is set. It works even if the command line is invalid.
func wantsJSON(args []string) bool {
	if dash := slices.Index(args, "--"); dash > 0 && args[0] == "service" { // the rest is the service's command
		args = args[:dash]
	}
	return slices.ContainsFunc(args, func(arg string) bool {
		value, ok := strings.CutPrefix(arg, "--json=")
		enabled, err := strconv.ParseBool(value)
		return arg == "--json" || ok && err == nil && enabled
	})
}

// executeWithRecovery calls execute. After a panic, it removes the running clusters and returns
// exit code 1, because Go's exit code for a panic, 2, would mean an unknown verdict.
func (a *app) executeWithRecovery(ctx context.Context, args []string) (code int) {
	defer func() {
		if p := recover(); p != nil {
			a.printError(fmt.Sprintf("panic: %v\n%s", p, debug.Stack()))
			if err := a.clusters.removeAll(); err != nil {
				a.printError(oneLine(err))
			}
			code = 1
		}
	}()
	return a.execute(ctx, args)
}

// preformattedError is an error whose lines must stay apart, because the user copies one of them.
type preformattedError interface {
	error
	Preformatted()
}

// errorText returns an error as one line, unless it is preformatted.
func errorText(err error) string {
	if _, ok := errors.AsType[preformattedError](err); ok {
		return err.Error()
	}
	return oneLine(err)
}

// oneLine joins the lines of an error.
func oneLine(err error) string {
	var b strings.Builder
	for line := range strings.FieldsFuncSeq(err.Error(), func(r rune) bool { return r == '\n' || r == '\r' }) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		if s := b.String(); strings.HasSuffix(s, ":") {
			b.WriteByte(' ')
		} else if s != "" {
			b.WriteString("; ")
		}
		b.WriteString(line)
	}
	return b.String()
}

func (a *app) rootCommand() *cobra.Command {
	var showVersion bool
	root := &cobra.Command{
		Use:   a.programName(),
		Short: "Test whether a replicated message broker loses acknowledged messages",
		Long: `assay has three uses:

  1. Test a cluster under faults, from go test (assaytest.Run) or from a shell:
       assay run --mode dledger --nemesis kill,partition
  2. Search for rare bugs in a nightly CI run:
       assay hunt --budget 8h --past past.json
  3. Inspect the history of a failure:
       assay show --incident 1

It starts a replicated message broker, produces and consumes messages, injects faults, and records
every operation. It then reports which acknowledged messages were lost, duplicated or reordered, and
whether the history was linearizable. The guide begins in README.md.

Exit codes of a run (each command's help lists its own):
  0  valid: no anomaly was found
  1  error: incorrect usage, or the harness failed
  2  unknown: the run is inconclusive
  3  invalid: an anomaly violates the configuration's guarantees
  4  permitted: all anomalies are allowed by the configuration`,
		Example: `  assay run                             run the standard test on three nodes
  assay run --nemesis kill,power        inject crashes and power losses
  assay run --env docker                run the nodes in containers
  assay check --sent FILE --read FILE   check your producer and consumer logs
  assay show runs/NAME --message 4711   trace one message
  assay explain incident                define a term
  assay list                            list targets, modes, faults and options`,
		SilenceErrors:     true,
		SilenceUsage:      true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
		Args:              cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if showVersion {
				return a.printVersion()
			}
			return cmd.Help()
		},
	}
	root.Flags().BoolVar(&showVersion, "version", false, "print the version")
	root.SetOut(a.stdout)
	root.SetErr(a.stderr)
	root.SetIn(a.stdin)
	root.SetFlagErrorFunc(flagError)
	root.SetHelpFunc(printHelp)
	addCommands(root, "Common commands",
		a.runCommand(), a.huntCommand(), a.serviceCommand(), a.checkCommand(),
		a.showCommand(), a.explainCommand(), a.listCommand())
	addCommands(root, "Evaluate configurations", a.withAudit(a.contractCommand()), a.compareCommand(), a.matrixCommand())
	addCommands(root, "Investigate failures",
		a.replayCommand(), a.shrinkCommand(), a.fixedCommand(), a.bisectCommand(), a.findingsCommand())
	addCommands(root, "Manage saved runs", a.serveCommand(), a.exportCommand(), a.corpusCommand(), a.cleanCommand())
	addCommands(root, "Use the reference broker", a.clusterCommand(), a.nodeCommand(), a.adminCommand(), a.benchCommand())
	root.AddCommand(a.versionCommand(), a.completionCommand(), a.agentCommand())
	a.substituteProgramName(root)
	acceptLinesInLists(root)
	return root
}

// acceptLinesInLists lets a newline separate the items of every list flag of cmd and its subcommands.
func acceptLinesInLists(cmd *cobra.Command) {
	listflag.AcceptLines(cmd.Flags())
	for _, c := range cmd.Commands() {
		acceptLinesInLists(c)
	}
}

// programName returns the name of this binary for messages and help.
func (a *app) programName() string { return cmp.Or(a.catalog.Program, "assay") }

// printf prints on standard output.
func (a *app) printf(format string, args ...any) error {
	_, err := fmt.Fprintf(a.stdout, format, args...)
	return err
}

// printError prints an error on standard error. It wraps the message only on a terminal, so that
// scripts and logs get a single line.
func (a *app) printError(message string) {
	text := a.programName() + ": " + text.Printable(strings.TrimSuffix(a.secrets.Mask(message), "\n"), '\n', '\t') + "\n"
	if a.errTerm.Width > 0 {
		text = wrapLongLines(text)
	}
	fmt.Fprint(a.stderr, text)
}

// substituteProgramName replaces "assay" with this binary's name in the help of cmd and its
// subcommands.
func (a *app) substituteProgramName(cmd *cobra.Command) {
	substitute := func(text string) string { return strings.ReplaceAll(text, "  assay ", "  "+a.programName()+" ") }
	cmd.Example = substitute(cmd.Example)
	cmd.Long = strings.ReplaceAll(substitute(cmd.Long), "assay list ", a.programName()+" list ")
	cmd.Flags().VisitAll(func(f *pflag.Flag) { f.Usage = strings.ReplaceAll(f.Usage, "see assay ", "see "+a.programName()+" ") })
	for _, c := range cmd.Commands() {
		a.substituteProgramName(c)
	}
}

// flagError rewrites a flag parsing error in the format of assay's other usage errors.
func flagError(cmd *cobra.Command, err error) error {
	if args := cmd.Flags().Args(); cmd.HasSubCommands() && len(args) > 0 { // the flag may be valid for the intended subcommand
		return fmt.Errorf("unknown command %q for %q", args[0], cmd.CommandPath())
	}
	var bad *pflag.InvalidValueError
	if errors.As(err, &bad) {
		if bad.GetFlag().Name == "bootstrap" { // the value may have a password
			return errors.New("--bootstrap is invalid (want host:port, or a comma-separated list, without credentials)")
		}
		wants := map[string]string{
			"int": "a whole number", "int32": "a whole number",
			"int64": "a whole number", "uint64": "a whole number from 0 to 2^64-1",
			"intSlice": "whole numbers separated by commas",
			"duration": "a duration with its unit, such as 10s or 1m30s", "bool": "true or false",
		}[bad.GetFlag().Value.Type()]
		if wants != "" {
			return fmt.Errorf("--%s %q (want %s; see %s --help)", bad.GetFlag().Name, bad.GetValue(), wants, cmd.CommandPath())
		}
	}
	return fmt.Errorf("%w (see %s --help)", err, cmd.CommandPath())
}

// exactArgs requires exactly n positional arguments. expected describes them in the error message.
func exactArgs(n int, expected string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != n {
			return fmt.Errorf("%s takes %s: got %q (see %s --help)", cmd.CommandPath(), expected, args, cmd.CommandPath())
		}
		return nil
	}
}

// optionalArg allows at most one positional argument. expected describes it in the error message.
func optionalArg(expected string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		return exactArgs(1, expected)(cmd, args)
	}
}

// newParentCommand returns a command that only groups subcommands. example is the subcommand to
// suggest if none is given.
func newParentCommand(use, short, example string, commands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: short, Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return fmt.Errorf("%s needs a subcommand, such as assay %[1]s %s (see assay %[1]s --help)", use, example)
		},
	}
	cmd.AddCommand(commands...)
	return cmd
}
