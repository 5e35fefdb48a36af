package report

import (
	"bytes"
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/html"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/report/topology"
)

const attack = `</script><script>alert(1)</script><img src=x onerror="alert(2)">'"` + "`${alert(3)}"

// TestHTMLEscapes puts hostile text wherever the system under test, or a file from elsewhere, can
// put text.
func TestHTMLEscapes(t *testing.T) {
	h := small()
	for i := range h {
		h[i].Err, h[i].Node, h[i].Fault, h[i].Effect = attack, attack, attack, attack
	}
	seen := histories.NewObservedNote(histories.Event{Observations: []histories.Observation{{Leader: attack}}})
	seen.Index, seen.Time = int64(len(h)), h[len(h)-1].Time
	h = append(h, seen)
	d := permitted()
	d.Findings[0].Explanation, d.Findings[0].Why, d.Summary.Anomalies[0].Explanation = attack, attack, attack
	d.Findings[0].Class, d.Summary.Anomalies[0].Class = attack, attack
	d.Summary.Faults[0].Name, d.Summary.Faults[0].Target, d.Summary.Faults[0].Effect, d.Summary.Faults[0].Err = attack, attack, attack, attack
	d.Summary.Verdict, d.Summary.Run, d.Summary.Mode, d.Summary.Reproduce = attack, attack, attack, attack
	d.Summary.Unknown, d.Warnings = []string{attack}, []string{attack}
	d.Checkers[0].Name, d.Checkers[0].Reason = attack, attack
	d.Settings = []Setting{{attack, attack}}
	var b bytes.Buffer
	require.NoError(t, HTML(&b, d, h, Figures{Picture: []byte("<p>picture</p>" + attack), Topology: topology.Of(recorded.Of(h))}))
	page := b.String()
	require.NotContains(t, page, "<script>alert")
	require.NotContains(t, page, "<img")
	const own = 4 // what opens folded parts, the charts' data and code, and Porcupine's frame
	require.Equal(t, own, strings.Count(page, "<script"), "the page's own scripts only")
	require.Equal(t, own, strings.Count(page, "</script"))
	read := parsePage(t, page)
	require.Equal(t, own, read.elements["script"])
	require.Zero(t, read.elements["img"])
	require.Equal(t, attack, read.texts["h3"][:len(attack)], "text arrives as it is")
	require.Contains(t, read.attributes["a title"], attack)
	require.Contains(t, read.attributes["b title"], attack+" led from")
	require.Equal(t, "<p>picture</p>"+attack, read.attributes["iframe data-page"])
	require.Equal(t, "allow-scripts", read.attributes["iframe sandbox"], "the picture cannot reach the page")
	_, data, ok := strings.Cut(page, "<script>const run = ")
	require.True(t, ok)
	var told hover
	require.NoError(t, json.NewDecoder(strings.NewReader(data)).Decode(&told))
	require.Contains(t, told.Faults[0][2], attack, "data of a script arrives as it is")
}

// parsed is a page as a browser understands it. Of equal elements the first one counts.
type parsed struct {
	elements   map[string]int    // how many there are of each
	texts      map[string]string // by element
	attributes map[string]string // by element and name
}

// parsePage refuses what no page of ours has: code in attributes, and addresses that lead away.
func parsePage(t *testing.T, page string) *parsed {
	t.Helper()
	root, err := html.Parse(strings.NewReader(page))
	require.NoError(t, err)
	p := &parsed{elements: map[string]int{}, texts: map[string]string{}, attributes: map[string]string{}}
	for n := range root.Descendants() {
		switch n.Type {
		case html.TextNode:
			p.texts[n.Parent.Data] += n.Data
		case html.ElementNode:
			p.elements[n.Data]++
			for _, a := range n.Attr {
				require.False(t, strings.HasPrefix(a.Key, "on"), "%s of %s is code", a.Key, n.Data)
				if a.Key == "href" {
					require.Regexp(t, "^#[a-z]+[0-9]*$", a.Val)
				}
				if key := n.Data + " " + a.Key; p.attributes[key] == "" {
					p.attributes[key] = a.Val
				}
			}
		}
	}
	return p
}

func TestHTMLStandsAlone(t *testing.T) {
	h, faults := busy()
	d := permitted()
	d.Summary.Faults = faults
	var b bytes.Buffer
	require.NoError(t, HTML(&b, d, h, Figures{}))
	page := b.String()
	for _, outside := range []string{"http://", "https://", "@import", "url(", "<link", " src="} {
		require.False(t, strings.Contains(page, outside), outside)
	}
	for _, part := range []string{`class="dot ok"`, `class="bar fail"`, `<span>partition</span> <span>n1,n2</span>`, "message 4 was acknowledged by n1"} {
		require.True(t, strings.Contains(page, part), part)
	}
	if path := os.Getenv("ASSAY_REPORT_SAMPLE"); path != "" { // to look at
		require.NoError(t, os.WriteFile(path, b.Bytes(), 0o644))
	}
}

func TestHTMLShowsWitnesses(t *testing.T) {
	var b bytes.Buffer
	require.NoError(t, HTML(&b, permitted(), small(), Figures{}))
	for _, line := range []string{"p0 send 4 to partition 0 at n1: ok at offset 0", "fault wipe:leader n1", "final partition 0 from offset 0 at n2"} {
		require.Contains(t, b.String(), line)
	}
}

func TestHTMLWithoutHistory(t *testing.T) {
	d := permitted()
	var b bytes.Buffer
	require.NoError(t, HTML(&b, d, histories.History{}, Figures{}))
	require.NotContains(t, b.String(), `id="charts"`)
	require.Contains(t, b.String(), "permitted")
}

func TestHTMLIsBounded(t *testing.T) {
	h := small()
	d := permitted()
	for range 5000 {
		d.Findings = append(d.Findings, d.Findings[0])
	}
	d.Summary.Anomalies[0].Count = 5001
	var b bytes.Buffer
	require.NoError(t, HTML(&b, d, h, Figures{Picture: bytes.Repeat([]byte("x"), maxPicture+1)}))
	require.Less(t, b.Len(), 200<<10)
	require.Contains(t, b.String(), "4961 more of this class")
	require.Contains(t, b.String(), "is omitted because of its size")
}

func TestExcludedClassesComeFirst(t *testing.T) {
	d := permitted()
	second := d.Findings[0]
	second.Class, second.Permitted = checker.Phantom, false
	d.Findings = append(d.Findings, second)
	other := d.Summary.Anomalies[0]
	other.Class, other.Permitted = checker.Phantom, false
	d.Summary.Anomalies = append(d.Summary.Anomalies, other)
	var b strings.Builder
	require.NoError(t, HTML(&b, d, small(), Figures{}))
	require.Regexp(t, `<h3>phantom .* id="anomaly2" open>.*<h3>lost-write .* id="anomaly1">`, b.String())
}
