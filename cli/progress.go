package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
)

// progressInterval is how often the progress line is redrawn.
const progressInterval = 200 * time.Millisecond

// progress is the self-updating progress line on standard error. It tails the run's history file,
// so it works whether the run is in this process or in another.
type progress struct {
	w            io.Writer
	width        int           // maximum line length in columns
	loadDuration time.Duration // planned duration of the load
	runs         int           // if more than 1, the line shows only verdict counts
	unit         string        // plural noun for the runs, such as "seeds" or "rows"
	stopCh       chan struct{}
	done         chan struct{} // closed when the last line is cleared
	stopOnce     sync.Once

	outMu      sync.Mutex // guards terminal writes and the fields below
	drawn      string     // the line on the screen, or "" if it was cleared
	drawnWidth int        // columns currently occupied by the line
	midLine    bool       // other output has left an unfinished line

	mu            sync.Mutex // guards the fields below
	historyPath   string     // empty until a run has started
	verdicts      []string   // verdicts of the finished runs
	text          string     // if not empty, overrides the line's content
	activity      string     // see setActivity
	activityStart time.Time
}

// newProgress starts a progress line. The line is drawn only if standard error is a terminal or
// --progress is set.
func (a *app) newProgress(f *runFlags, runs int, unit string) *progress {
	p := &progress{
		w:            a.stderr,
		width:        lineWidth(a.errTerm.Width),
		loadDuration: f.spec.Time,
		runs:         runs,
		unit:         unit,
		stopCh:       make(chan struct{}),
		done:         make(chan struct{}),
	}
	if f.progress || a.errTerm.Width > 0 {
		go p.redrawLoop()
	} else {
		close(p.done)
	}
	return p
}

// lineWidth returns the maximum length of the progress line. It is one less than the terminal's
// width, so that the cursor does not wrap, and is capped for readability.
func lineWidth(columns int) int {
	const defaultColumns, maxWidth = 80, 119
	if columns == 0 {
		columns = defaultColumns
	}
	return min(columns-1, maxWidth)
}

// followRun starts showing the progress of the given run.
func (p *progress) followRun(run *histories.Run) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.historyPath = run.HistoryPath()
}

// recordVerdict counts a finished run.
func (p *progress) recordVerdict(s judge.Summary) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.verdicts = append(p.verdicts, s.Verdict)
}

// setText overrides the line's content; "" removes the override. If there was no override, the text
// is drawn immediately, because a short stage may end before the next tick.
func (p *progress) setText(text string) {
	p.mu.Lock()
	first := p.text == ""
	p.text = text
	p.mu.Unlock()
	select {
	case <-p.done:
	default:
		if first {
			p.draw(text)
		}
	}
}

// stop stops redrawing and clears the line. It may be called more than once.
func (p *progress) stop() {
	p.stopOnce.Do(func() { close(p.stopCh) })
	<-p.done
}

func (p *progress) redrawLoop() {
	defer close(p.done)
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	var t historyTailer
	defer t.close()
	for {
		select {
		case <-p.stopCh:
			p.withLineCleared(func() {})
			return
		case <-tick.C:
		}
		p.draw(p.line(&t))
	}
}

// draw overwrites the progress line. It does nothing if line is empty or unchanged, or if other
// output is mid-line.
func (p *progress) draw(line string) {
	if r := []rune(line); len(r) > p.width {
		line = string(r[:p.width])
	}
	p.outMu.Lock()
	defer p.outMu.Unlock()
	if line != "" && line != p.drawn && !p.midLine {
		p.drawn = line
		fmt.Fprintf(p.w, "\r%s%s", line, strings.Repeat(" ", max(0, p.drawnWidth-len(line))))
		p.drawnWidth = max(p.drawnWidth, len(line))
	}
}

// withLineCleared erases the progress line and calls write, which can then print to the same
// terminal without interference.
func (p *progress) withLineCleared(write func()) {
	p.outMu.Lock()
	defer p.outMu.Unlock()
	if p.drawnWidth > 0 {
		fmt.Fprintf(p.w, "\r%s\r", strings.Repeat(" ", p.drawnWidth))
	}
	p.drawn, p.drawnWidth = "", 0
	write()
}

func (p *progress) line(t *historyTailer) string {
	p.mu.Lock()
	history, verdicts, text := p.historyPath, slices.Clone(p.verdicts), p.text
	activity, elapsed := p.activity, time.Since(p.activityStart)
	p.mu.Unlock()
	if text != "" {
		return text
	}
	if p.runs > 1 {
		return fmt.Sprintf("%d of %d %s", len(verdicts), p.runs, p.unit) + verdictsLine(verdicts)
	}
	if history != "" && t.read(history) {
		return t.line(p.loadDuration, p.width)
	}
	if activity == "" || elapsed < activityDelay {
		return ""
	}
	return fmt.Sprintf("%s: %.0f s", activity, elapsed.Seconds())
}

func verdictsLine(verdicts []string) (line string) {
	counts := make(map[string]int)
	for _, v := range verdicts {
		counts[v]++
	}
	for _, v := range []string{"valid", "pass", "permitted", "unsupported", "todo", "unknown", "invalid", "fail", "error"} {
		if counts[v] > 0 {
			line += fmt.Sprintf("  %s %d", v, counts[v])
		}
	}
	return line
}
