package report

// This file presents the restarts of an incident: the files that lost data, and the command that starts
// the server on the saved directory. The terminal, the HTML report and hunts share it.

import (
	"fmt"
	"path/filepath"
	"slices"

	g "maragu.dev/gomponents"
	h "maragu.dev/gomponents/html"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/internal/output/text"
)

// RestartView is a judge.Restart in words. Any part but the title may be empty.
type RestartView struct {
	Title   string
	Files   []string
	Saved   string // a sentence, which introduces Command if there is one
	Command string
}

// RestartViews describes the restarts of an incident. runDir is the run's directory, as the reader's
// shell finds it.
func RestartViews(in *judge.Incident, runDir string) (all []RestartView) {
	for _, r := range in.Restarts {
		v := RestartView{Title: fmt.Sprintf("Data directory of %s after the fault at %s", r.Node, text.Seconds(Ms(r.FaultMS), 2))}
		v.Files = slices.Clone(r.Files)
		for i := range v.Files[:min(r.Named, len(v.Files))] {
			v.Files[i] += " (named by the server)"
		}
		if r.Archive != "" {
			v.Saved = "It was saved before the restart. This starts the server on a copy, without assay:"
			v.Command = fmt.Sprintf(`d=$(mktemp -d) && tar -xzf - -C "$d" <%s && sh "$d/start.sh"`,
				text.ShellWord(filepath.Join(runDir, r.Archive)))
		} else if r.NotSaved != "" {
			v.Saved = "It was not saved: " + r.NotSaved + "."
		}
		if len(v.Files) > 0 || v.Saved != "" {
			all = append(all, v)
		}
	}
	return all
}

func runDirOf(s *judge.Summary, in *judge.Incident) string {
	if in.Origin != nil {
		return in.Origin.Run
	}
	return s.Run
}

func (p *Printer) printRestarts(views []RestartView) {
	for _, v := range views {
		p.Section(text.Printable(v.Title))
		for _, file := range v.Files {
			p.Item(2, "lost data: "+file)
		}
		if v.Saved != "" {
			p.Paragraph(2, v.Saved)
		}
		if v.Command != "" {
			p.Line("%s", text.Printable(v.Command))
		}
	}
}

// renderRestarts names an archive relative to the report, which may be downloaded with its run.
func renderRestarts(in *judge.Incident) g.Node {
	return g.Map(RestartViews(in, ""), func(v RestartView) g.Node {
		files := g.Map(v.Files, func(file string) g.Node { return h.Li(g.Text(file)) })
		return g.Group{
			h.H3(g.Text(v.Title)),
			g.If(len(v.Files) > 0, g.Group{h.P(g.Text("These files lost data:")), h.Ul(files)}),
			g.If(v.Saved != "", h.P(g.Text(v.Saved))),
			g.If(v.Command != "", h.Pre(h.Class("cmd"), g.Text(inRunDirectory+v.Command))),
		}
	})
}
