// Writes report.html, which shows a group's report.md in a browser.

package hunt

import (
	"bytes"
	"fmt"
	"html/template"
	"path"
	"regexp"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/parser"
	mdtext "github.com/yuin/goldmark/text"
	"github.com/yuin/goldmark/util"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/files/atomicfile"
)

const pageFile = "report.html" // in the directory of a group

// LinkedFiles returns the names of the files in a group's directory to which a hunt's pages link.
func LinkedFiles() []string { return []string{pageFile, reportFile, planFile} }

const pageTemplate = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>{{.Title}}</title>
{{.IndexStyle}}
<style>
ul, ol { columns: auto; margin: 4px 0 10px; }
li { margin: 3px 0; }
h3 { margin-top: 10px; }
pre { margin: 8px 0; padding: 10px 12px; border-radius: 6px; background: var(--bg); white-space: pre-wrap; overflow-wrap: anywhere; }
td:first-child { white-space: nowrap; }
</style>
<nav><a href="{{.Index}}">All failures</a> · <a href="{{.Diagrams}}">diagrams</a> · <a href="{{.Plan}}">plan.yaml</a> · <a href="{{.Markdown}}">report.md</a></nav>
<header>
{{.Header}}</header>
<main>
{{range .Sections}}<section>
{{.}}</section>
{{end}}</main>
</html>
`

var stylePattern = regexp.MustCompile(`(?s)<style>.*?</style>`)

// writePage writes the page of a group, whose report has the given Markdown.
func (h *hunter) writePage(g *Group, report string) error {
	sections, err := renderSections([]byte(report))
	if err != nil {
		return fmt.Errorf("rendering the report of %s: %w", g.ID, err)
	}
	var page bytes.Buffer
	err = template.Must(template.New("").Parse(pageTemplate)).Execute(&page, map[string]any{
		"Title":      h.result.systemName() + ": " + g.Title,
		"IndexStyle": template.HTML(stylePattern.FindString(indexTemplate)),
		"Index":      path.Join("..", IndexFile),
		"Diagrams":   path.Join(g.relativePath(g.Reproducer.Run), histories.ReportFile),
		"Plan":       g.relativePath(g.Reproducer.Plan),
		"Markdown":   reportFile,
		"Header":     sections[0],
		"Sections":   sections[1:],
	})
	if err != nil {
		return err
	}
	return atomicfile.Write(h.path(g.ID, pageFile), page.Bytes())
}

// relativePath converts a path in the output directory to one from the group's directory. Links to the
// group's own files then survive when only that directory is copied.
func (g *Group) relativePath(name string) string {
	return strings.TrimPrefix("../"+name, "../"+g.ID+"/")
}

// renderSections converts Markdown to HTML, split before each second-level heading.
func renderSections(source []byte) ([]template.HTML, error) {
	converter := newConverter()
	document := converter.Parser().Parse(mdtext.NewReader(source))
	restrictLinks(document)
	sections := []template.HTML{""}
	for block := document.FirstChild(); block != nil; block = block.NextSibling() {
		if heading, ok := block.(*ast.Heading); ok && heading.Level == 2 {
			sections = append(sections, "")
		}
		var rendered strings.Builder
		if err := converter.Renderer().Render(&rendered, source, block); err != nil {
			return nil, err
		}
		sections[len(sections)-1] += template.HTML(rendered.String())
	}
	return sections, nil
}

// newConverter returns a converter without parsers for HTML, so a tag is text even if it was not escaped.
func newConverter() goldmark.Markdown {
	return goldmark.New(goldmark.WithParser(parser.NewParser(
		parser.WithBlockParsers(
			util.Prioritized(parser.NewListParser(), 1),
			util.Prioritized(parser.NewListItemParser(), 2),
			util.Prioritized(parser.NewATXHeadingParser(), 3),
			util.Prioritized(parser.NewFencedCodeBlockParser(), 4),
			util.Prioritized(parser.NewParagraphParser(), 5),
		),
		parser.WithInlineParsers(
			util.Prioritized(parser.NewCodeSpanParser(), 1),
			util.Prioritized(parser.NewLinkParser(), 2),
			util.Prioritized(parser.NewEmphasisParser(), 3),
		),
	)), goldmark.WithExtensions(extension.Table))
}

var localLinkPattern = regexp.MustCompile(`^[\w.#-][\w./#-]*$`)

// restrictLinks replaces images and remote links with their text, and points links to other groups'
// reports at their pages.
func restrictLinks(parent ast.Node) {
	for node := parent.FirstChild(); node != nil; {
		next := node.NextSibling()
		restrictLinks(node)
		link, isLink := node.(*ast.Link)
		switch {
		case isLink && localLinkPattern.Match(link.Destination):
			if dir, file := path.Split(string(link.Destination)); file == reportFile {
				link.Destination = []byte(dir + pageFile)
			}
		case isLink, node.Kind() == ast.KindImage:
			for node.HasChildren() {
				parent.InsertBefore(parent, node, node.FirstChild())
			}
			parent.RemoveChild(parent, node)
		}
		node = next
	}
}
