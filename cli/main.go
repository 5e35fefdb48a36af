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
	"github.com/assay-project/assay/harness/cluster/sim"
	"github.com/assay-project/assay/report"
)

// version is set by the linker (-X github.com/assay-project/assay/cli.version=...). Without it, the
// version comes from the build information of the binary.
var version = ""

// Main runs the command line with the components of the given catalog, then exits the process. Call
// it first in main.
func Main(catalog experiment.Catalog) {
	sim.ChildMain(catalog.SimHandlers()) // a simulation runs in a child process of this program
	a := &app{
		catalog: catalog,
		stdin:   os.Stdin, stdout: os.Stdout, stderr: os.Stderr,
		term: terminal(os.Stdout), errTerm: terminal(os.Stderr),
	}
	a.process(os.Args[1:])
}

// process runs a command line as this whole process, under a supervisor where it needs one. It does
// not return.
func (a *app) process(args []string) {
	// A container FROM scratch has no directory for temporary files. Where it cannot be made, what
	// needs it says so.
	_ = os.MkdirAll(os.TempDir(), 0o777|os.ModeSticky)
	if len(a.supervised(args)) > 0 {
		os.Exit(a.selfSupervised(args))
	}
	ballast := ballastFor(args)
	code := a.guarded(context.Background(), args)
	runtime.KeepAlive(ballast)
	a.exit(code)
}

// app is one use of the command line. Commands write to it, and not to the process, so that tests
// can use them.
type app struct {
	catalog        experiment.Catalog
	stdin          io.Reader
	stdout, stderr io.Writer
	term, errTerm  report.Terminal // what standard output and standard error are
	clusters       clusters
	waited         *progress // see waiting; nil: no line is shown
	seed           uint64    // of the run; 0: it is not known yet
	supervisor     *os.File  // see tellSupervisor; nil until it is told something
}

// terminal says what f is. A terminal that does not tell its width has the 80 columns that all
// have.
func terminal(f *os.File) report.Terminal {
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

// exitError ends the process with a code and without a message: the command has said everything.
type exitError int

func (e exitError) Error() string { return fmt.Sprintf("exit %d", int(e)) }

// exitWith is nil for 0.
func exitWith(code int) error {
	if code == 0 {
		return nil
	}
	return exitError(code)
}

// main runs one command and returns the exit code. An error of any kind is one line on standard
// error and exit 1; where `run` or `check` was asked for a JSON object, it is that object on
// standard output, too.
func (a *app) main(ctx context.Context, args []string) int {
	root := a.root()
	root.SetArgs(args)
	stop := func() {}
	root.PersistentPreRun = func(cmd *cobra.Command, _ []string) { stop = a.waiting(cmd) }
	cmd, err := root.ExecuteContextC(ctx)
	stop()
	var code exitError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &code):
		return int(code)
	}
	failure := hinted(cmd, err)
	err = a.printError(args, failure)
	a.complain(oneLine(failure))
	if err != nil {
		a.complain(oneLine(err))
	}
	return 1
}

// wantsJSON looks for --json on a command line that perhaps cannot be parsed.
func wantsJSON(args []string) bool {
	if dash := slices.Index(args, "--"); dash > 0 && args[0] == "service" { // the rest is the service's command
		args = args[:dash]
	}
	return slices.ContainsFunc(args, func(arg string) bool {
		value, ok := strings.CutPrefix(arg, "--json=")
		yes, err := strconv.ParseBool(value)
		return arg == "--json" || ok && err == nil && yes
	})
}

// guarded is main that survives a panic long enough to remove the cluster. The exit code is 1: a Go
// panic's own 2 would say "unknown".
func (a *app) guarded(ctx context.Context, args []string) (code int) {
	defer func() {
		if p := recover(); p != nil {
			a.complain(fmt.Sprintf("panic: %v\n%s", p, debug.Stack()))
			if err := a.clusters.remove(); err != nil {
				a.complain(oneLine(err))
			}
			code = 1
		}
	}()
	return a.main(ctx, args)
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

func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:   a.program(),
		Short: "Test whether a replicated message broker loses acknowledged messages",
		Long: `assay starts a replicated message broker, produces and consumes messages, injects faults, and records
every operation. It then reports which acknowledged messages were lost, duplicated or reordered.

Exit codes:
  0  valid: no anomalies
  1  error: incorrect usage, or the harness failed
  2  unknown: the run is inconclusive
  3  invalid: an anomaly violates the configuration's guarantees
  4  permitted: all anomalies are allowed by the configuration`,
		Example: `  assay run                             test three nodes for a minute, no faults
  assay run --nemesis kill,power        inject crashes and power losses
  assay run --env docker                run the nodes in containers
  assay check --sent FILE --read FILE   check your producer and consumer logs
  assay show runs/NAME --message 4711   trace one message
  assay list                            list targets, modes, faults and options`,
		SilenceErrors:     true,
		SilenceUsage:      true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
		Args:              cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cmd.Help()
		},
	}
	root.SetOut(a.stdout)
	root.SetErr(a.stderr)
	root.SetIn(a.stdin)
	root.SetFlagErrorFunc(flagError)
	root.SetHelpFunc(help)
	addCommands(root, "Common commands",
		a.runCommand(), a.huntCommand(), a.serviceCommand(), a.checkCommand(), a.showCommand(), a.explainCommand(), a.listCommand())
	addCommands(root, "Evaluate configurations", a.withAudit(a.contractCommand()), a.compareCommand(), a.matrixCommand())
	addCommands(root, "Investigate failures",
		a.replayCommand(), a.shrinkCommand(), a.fixedCommand(), a.bisectCommand(), a.findingsCommand())
	addCommands(root, "Manage saved runs", a.serveCommand(), a.exportCommand(), a.corpusCommand(), a.cleanCommand())
	addCommands(root, "Use the reference broker", a.clusterCommand(), a.nodeCommand(), a.adminCommand(), a.benchCommand())
	root.AddCommand(a.versionCommand(), a.agentCommand())
	a.rename(root)
	return root
}

// program is how this program is called.
func (a *app) program() string { return cmp.Or(a.catalog.Program, "assay") }

// printf prints on standard output.
func (a *app) printf(format string, args ...any) error {
	_, err := fmt.Fprintf(a.stdout, format, args...)
	return err
}

// complain prints an error on standard error. Only a terminal gets it wrapped: for scripts and
// logs, an error is one line.
func (a *app) complain(message string) {
	text := a.program() + ": " + strings.TrimSuffix(message, "\n") + "\n"
	if a.errTerm.Width > 0 {
		text = fitted(text)
	}
	fmt.Fprint(a.stderr, text)
}

// rename puts the name of this program into the commands of the help texts.
func (a *app) rename(cmd *cobra.Command) {
	ours := func(text string) string { return strings.ReplaceAll(text, "  assay ", "  "+a.program()+" ") }
	cmd.Example = ours(cmd.Example)
	cmd.Long = strings.ReplaceAll(cmd.Long, "assay list ", a.program()+" list ")
	cmd.Flags().VisitAll(func(f *pflag.Flag) { f.Usage = strings.ReplaceAll(f.Usage, "see assay ", "see "+a.program()+" ") })
	for _, c := range cmd.Commands() {
		a.rename(c)
	}
}

// flagError says what is wrong with a flag in the form of every other bad value.
func flagError(cmd *cobra.Command, err error) error {
	if args := cmd.Flags().Args(); cmd.HasSubCommands() && len(args) > 0 { // the flag may be fine for what was meant
		return fmt.Errorf("unknown command %q for %q", args[0], cmd.CommandPath())
	}
	var bad *pflag.InvalidValueError
	if errors.As(err, &bad) {
		if bad.GetFlag().Name == "bootstrap" { // the value may have a password
			return errors.New("--bootstrap is invalid (want host:port, or a comma-separated list, without credentials)")
		}
		wants := map[string]string{
			"int": "a whole number", "int32": "a whole number", "int64": "a whole number", "uint64": "a whole number from 0 to 2^64-1",
			"intSlice": "whole numbers separated by commas", "duration": "a duration with its unit, such as 10s or 1m30s", "bool": "true or false",
		}[bad.GetFlag().Value.Type()]
		if wants != "" {
			return fmt.Errorf("--%s %q (want %s; see %s --help)", bad.GetFlag().Name, bad.GetValue(), wants, cmd.CommandPath())
		}
	}
	return fmt.Errorf("%w (see %s --help)", err, cmd.CommandPath())
}

// exactArgs refuses a wrong number of arguments in a sentence that says what is wanted.
func exactArgs(n int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != n {
			return fmt.Errorf("%s takes %s: got %q (see %s --help)", cmd.CommandPath(), what, args, cmd.CommandPath())
		}
		return nil
	}
}

// group returns a command that only has other commands. example is the command line of one.
func group(use, short, example string, commands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: short, Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return fmt.Errorf("%s needs a subcommand, such as assay %[1]s %s (see assay %[1]s --help)", use, example)
		},
	}
	cmd.AddCommand(commands...)
	return cmd
}
