package cli

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/experiment"
)

// quietTime is how long a command may say nothing before a terminal shows that it is at work.
const quietTime = 2 * time.Second

// waits reports whether a command has no progress of its own, and ends by itself.
func waits(cmd *cobra.Command) bool {
	name := strings.Fields(cmd.CommandPath() + " -")[1]
	own := cmd.Flags().Lookup("progress") != nil && name != "check"
	return !own && !slices.Contains([]string{"node", "agent", "serve"}, name) && cmd.Name() != "cluster"
}

// waiting shows on a terminal how long a command has been at work, until the function is called
// that it returns.
func (a *app) waiting(cmd *cobra.Command) (stop func()) {
	asked, _ := cmd.Flags().GetBool("progress") // false without that flag
	if a.errTerm.Width == 0 && !asked || !waits(cmd) {
		return func() {}
	}
	p := a.newProgress(&runFlags{progress: asked}, 1, "")
	a.waited = p
	p.working(cmd.CommandPath())
	a.stderr = p.writer(a.stderr)
	if a.term.Width > 0 {
		a.stdout = p.writer(a.stdout)
	}
	return p.stop
}

// judging returns what shows how far a check has come; nil if no line is shown.
func (a *app) judging() experiment.Progress {
	if a.waited == nil {
		return nil
	}
	return func(stage string, done, total int64) {
		a.waited.say(fmt.Sprintf("%s: %d %%", stage, 100*done/max(1, total)))
	}
}

// working shows what is going on and since when, while there is nothing else to show.
func (p *progress) working(what string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.doing, p.began = what, time.Now()
}

// writer returns a writer to the same terminal, which takes the place of the line.
func (p *progress) writer(w io.Writer) io.Writer { return besideWriter{p, w} }

type besideWriter struct {
	p *progress
	w io.Writer
}

func (b besideWriter) Write(text []byte) (n int, err error) {
	b.p.beside(func() {
		n, err = b.w.Write(text)
		b.p.midLine = len(text) > 0 && !bytes.HasSuffix(text, []byte("\n"))
	})
	return n, err
}
