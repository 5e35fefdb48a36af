package hunt

import (
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/fakecluster"
)

var hrefPattern = regexp.MustCompile(`href="([^"]*)"`)

func TestHeadlineOpensAPageWithWorkingLinks(t *testing.T) {
	r, _ := huntOneSeed(t, time.Minute, func(int64) fakecluster.Options { return withBugs(3, true) })
	require.Len(t, r.Groups, 2, r.Text())
	for _, g := range r.Groups {
		require.Contains(t, readFile(t, r.Out, IndexFile), `<a href="`+g.ID+`/report.html">`)
		page := readFile(t, r.Out, g.ID, pageFile)
		for _, heading := range regexp.MustCompile(`(?m)^## (.*)`).FindAllStringSubmatch(readFile(t, r.Out, g.Report), -1) {
			require.Contains(t, page, "<section>\n<h2>"+heading[1]+"</h2>")
		}
		require.Contains(t, page, "<table>")
		require.Contains(t, page, "--card:", "the style of the index")
		require.Contains(t, page, `run/report.html">diagrams`)
		for _, link := range hrefPattern.FindAllStringSubmatch(page, -1) {
			require.FileExists(t, filepath.Join(r.Out, g.ID, link[1]))
		}
	}
}

func TestPastHeadlineOpensThePage(t *testing.T) {
	r := huntOnDay(t, 1, true, optionsWithPast(t, time.Minute))
	require.Contains(t, string(r.Past.HTML()), `href="`+r.Groups[0].ID+`/report.html"`)
	require.Equal(t, r.Groups[0].Report, r.Past.New[0].Report)
}

func TestPageKeepsTextAsText(t *testing.T) {
	const text = "<script>x</script> ![a](http://example.org/i) [b](javascript:x) [c](//example.org) <http://example.org> | *d*"
	var m markdown
	m.linef("%s\n\n| A |\n|---|\n| %s |", text, text)
	m.codeBlock("```", text)
	m.linef("\n## Unescaped\n\n" + text + "\n\n[other](../other/report.md)")
	sections, err := renderSections([]byte(m.String()))
	require.NoError(t, err)
	require.Len(t, sections, 2)

	const shown = "&lt;script&gt;x&lt;/script&gt; ![a](http://example.org/i) [b](javascript:x) [c](//example.org) &lt;http://example.org&gt; | *d*"
	for _, element := range []string{"<p>" + shown + "</p>", "<td>" + shown + "</td>", "<code>```\n" + shown + "\n</code>"} {
		require.Contains(t, string(sections[0]), element)
	}
	require.Equal(t, "<h2>Unescaped</h2>\n<p>&lt;script&gt;x&lt;/script&gt; a b c &lt;http://example.org&gt; | <em>d</em></p>\n"+
		`<p><a href="../other/report.html">other</a></p>`+"\n", string(sections[1]))
}
