package browser

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"
)

var screenshotDir = flag.String("shots", "", "write screenshots to this directory")

func TestInABrowser(t *testing.T) {
	tab, store := startBrowser(t), t.TempDir()
	program := buildAssay(t)
	// The fault plan of the first run loses messages. The second run has too many operations to
	// embed in its report file.
	lossy := recordRun(t, program, store, 4, "--mode dledger --time 20s --rate 50 --seed 1 --set flush=async --plan one-power-loss")
	long := recordRun(t, program, store, 0, "--set preset=vendor --nodes 1 --nemesis none --time 8s --rate 3200 --clients 20 --set size=20 --seed 1")
	failovers := recordRun(t, program, filepath.Join(store, "nested"), 4, "--set preset=vendor --mode isr --set acks=1 --nemesis partition:leader/alone --time 20s --seed 1")
	many := recordRun(t, program, store, 4, "--set preset=vendor --mode isr --set acks=1 --nemesis partition:leader/alone --time 5m --rate 20 --seed 1")
	require.NotEmpty(t, lossy.Causes)
	require.GreaterOrEqual(t, len(failovers.Incidents), 2)
	address := startServer(t, program, store)
	for _, c := range []struct {
		name string
		run  summary
		test func(user, summary)
	}{
		{"cause", lossy, testCauseNavigation}, {"mouse", lossy, testMouse}, {"keyboard", lossy, testKeyboard}, {"appearance", lossy, testAppearance},
		{"incidents", failovers, testIncidentSelection}, {"drag", failovers, testDragSelectsPeriod},
		{"address", failovers, testAddressRestoresView}, {"period", failovers, testPeriodFollowsZoom},
		{"stored verdicts", lossy, func(u user, run summary) { testOlderAndMissingVerdicts(u, program, run) }},
		{"window by keyboard", failovers, testWindowByKeyboard},
		{"served window", long, func(u user, _ summary) { testServedWindow(u, address, long) }},
		{"many incidents", many, func(u user, _ summary) { testManyIncidents(u, address, many) }},
		{"served", long, func(u user, _ summary) { testServedReport(u, address, lossy, long) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			u := user{t, tab}
			u.setViewport(1280, "light")
			u.open("file://" + filepath.Join(c.run.Run, "report.html"))
			c.test(u, c.run)
			u.do(chromedp.Navigate("about:blank")) // so that no request outlives the server
		})
	}
}

// testCauseNavigation clicks from the cause to the chart, from the chart to the operation, and from
// the operation to its anomaly.
func testCauseNavigation(u user, run summary) {
	cause := run.Causes[0]
	require.Equal(u, cause.Text, u.text("h1"))
	require.Less(u, u.boundingBox(".story").Y, 400.0, "the diagram must be visible without scrolling")
	require.Positive(u, u.boundingBox(".story .box.gone").Width)

	send := strings.TrimPrefix(u.text(".story [data-op]"), "send ")
	u.click(".story [data-op]")
	u.awaitText("#picked", strings.Split(send, ",")[0])
	picked := u.text("#picked")
	x, y := u.boundingBox(".ring").center()
	require.InDelta(u, 450, y, 450, "the chart must scroll into view")

	u.press(kb.Escape)
	u.awaitText("#picked", "Click on the chart")
	u.do(chromedp.MouseClickXY(x, y))
	require.Equal(u, picked, u.text("#picked"), "clicking the marker's position must select the same operation")

	op := u.text(".finding tr.ok [data-op]")
	u.click(".finding tr.ok [data-op]")
	u.awaitText("#picked", op+" at")
	u.click("#picked a")
	u.await(querySelector(".finding.target[open]"))

	// The link still leads there if the page writes its view to the address before it has followed the link.
	runAction(u, chromedp.Evaluate[bool](querySelector("#picked a")+".click(), "+querySelector(".finding tr.ok [data-op]")+".click(), true"))
	u.await(querySelector(".finding.target[open]"))
}

func testMouse(u user, _ summary) {
	u.scrollTo(".plot")
	_, fullLength := u.visibleRange()
	plot, band := u.boundingBox(".plot"), u.boundingBox(".band:nth-child(2)")
	_, y := plot.center()
	u.wheel(band.X, y, -200)
	u.await(querySelector("#axis.zoomed"))
	from, length := u.visibleRange()
	require.InDelta(u, fullLength/2, length, 0.01)
	zoomed := u.boundingBox(".band:nth-child(2)")
	require.InDelta(u, band.X, zoomed.X, 2, "zooming must keep the point under the cursor in place")
	require.InDelta(u, 2*band.Width, zoomed.Width, 2)

	u.drag(band.X, y, -plot.Width/10, chromedp.ModifierShift)
	draggedFrom, _ := u.visibleRange()
	require.InDelta(u, from+length/10, draggedFrom, 0.05)
	require.Contains(u, u.text("#picked"), "Click on the chart", "dragging must not select an operation")

	u.click(`[aria-label="Zoom in"]`)
	_, length = u.visibleRange()
	require.InDelta(u, fullLength/4, length, 0.01)
	u.click(`[aria-label="Show all"]`)
	require.Equal(u, band.Width, u.boundingBox(".band:nth-child(2)").Width)
}

func testKeyboard(u user, run summary) {
	for tabs := 0; runAction(u, chromedp.Evaluate[string]("document.activeElement.id")) != "axis"; tabs++ {
		require.Less(u, tabs, 40, "Tab does not reach the charts")
		u.press(kb.Tab)
	}
	_, fullLength := u.visibleRange()
	u.press("+++-" + kb.ArrowRight + kb.ArrowRight + kb.ArrowLeft)
	from, length := u.visibleRange()
	require.InDelta(u, fullLength/4, length, 0.01)
	require.InDelta(u, fullLength*7/16, from, 0.01)
	u.press("n")
	first := u.text("#picked")
	require.Regexp(u, `^op \d+ at `, first)
	u.press("n")
	require.NotEqual(u, first, u.text("#picked"))
	u.press("p0")
	require.Equal(u, first, u.text("#picked"))
	_, length = u.visibleRange()
	require.Equal(u, fullLength, length)

	lost := fmt.Sprint(run.Causes[0].Messages[0])
	u.search(lost)
	u.awaitText("#found", "Message "+lost+": the final read does not have it")
	u.awaitText("#picked", "send")
	u.press(kb.Tab)
	u.search("7")
	u.awaitText("#found", "No operation of this run sent or read message 7.")
	u.press(kb.Tab)
	u.search("<b>x")
	u.awaitText("#found", `"<b>x" is not a message value`)
}

func testAppearance(u user, _ summary) {
	u.click(".incident details:has(iframe) summary")
	u.await(`[...document.querySelectorAll(".scroll:has(.story, .ops)")].every((e) => e.scrollWidth <= e.clientWidth)`)
	for _, width := range []int64{1280, 390} {
		for _, scheme := range []string{"light", "dark"} {
			u.setViewport(width, scheme)
			u.await("document.documentElement.scrollWidth <= innerWidth")
			u.saveScreenshot("top", width, scheme)
			u.scrollTo("#axis")
			u.saveScreenshot("charts", width, scheme)
			u.scrollTo("iframe")
			u.await(querySelector("iframe[srcdoc]"))
			frame := u.boundingBox("iframe")
			require.Equal(u, scheme == "light", u.pixelBrightness(frame.X+4, frame.Y+20) > 128, "Porcupine's frame in %s", scheme)
			u.saveScreenshot("porcupine", width, scheme)
			u.scrollTo("header")
		}
	}
}

func (u user) saveScreenshot(section string, width int64, scheme string) {
	if *screenshotDir != "" {
		name := filepath.Join(*screenshotDir, fmt.Sprintf("%s-%d-%s.png", section, width, scheme))
		require.NoError(u, os.WriteFile(name, runAction(u, chromedp.CaptureScreenshot()), 0o644))
	}
}

// testServedReport checks that a long run's report file says that it omits operations, and that
// `assay serve` provides them.
func testServedReport(u user, address string, lossy, long summary) {
	u.awaitText("#picked", "This file has ")
	history, err := os.ReadFile(filepath.Join(long.Run, "history.jsonl"))
	require.NoError(u, err)
	var value string
	for _, m := range regexp.MustCompile(`"f":"send".*"value":(\d+)`).FindAllSubmatch(history[len(history)/2:], 500) {
		if value = string(m[1]); !runAction(u, chromedp.Evaluate[bool](value+" in carried.messages")) {
			break
		}
	}
	u.search(value)
	u.awaitText("#found", "is not in this file")
	u.awaitText("#found", "assay show RUN --message "+value)

	u.do(chromedp.Navigate(address))
	u.awaitText("main", "4 of 4 runs")
	u.awaitText(".runs", lossy.Causes[0].Text)
	u.click("input")
	u.press("valid" + kb.Enter)
	u.awaitText("main", "1 of 4 runs")
	u.click(".runs .valid a")
	u.await(querySelector("#axis[data-ready]"))
	u.search(value)
	u.awaitText("#found", "Message "+value+": acknowledged; the final read has it")
	u.awaitText("#picked", value)
}
