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

var shots = flag.String("shots", "", "write screenshots to this directory")

func TestInABrowser(t *testing.T) {
	tab, store := startBrowser(t), t.TempDir()
	program := build(t)
	// The first run loses messages by its plan. The second one is too long for its file.
	lossy := record(t, program, store, 4, "--mode dledger --time 20s --rate 50 --seed 1 --set flush=async --plan one-power-loss")
	long := record(t, program, store, 0, "--nodes 1 --time 8s --rate 3200 --clients 20 --set size=20 --seed 1")
	require.NotEmpty(t, lossy.Causes)
	address := serve(t, program, store)
	for _, c := range []struct {
		name string
		run  summary
		test func(user, summary)
	}{
		{"cause", lossy, testCause}, {"mouse", lossy, testMouse}, {"keyboard", lossy, testKeyboard}, {"looks", lossy, testLooks},
		{"served", long, func(u user, _ summary) { testServed(u, address, lossy, long) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			u := user{t, tab}
			u.window(1280, "light")
			u.open("file://" + filepath.Join(c.run.Run, "report.html"))
			c.test(u, c.run)
		})
	}
}

// From the cause to the chart, from the chart to the operation, and from there to its anomaly.
func testCause(u user, run summary) {
	cause := run.Causes[0]
	require.Equal(u, cause.Text, u.text("h1"))
	require.Less(u, u.box(".story").Y, 400.0, "the picture is on the first screen")
	require.Positive(u, u.box(".story .box.gone").Width)

	send := strings.TrimPrefix(u.text(".story [data-op]"), "send ")
	u.click(".story [data-op]")
	u.sees("#picked", strings.Split(send, ",")[0])
	picked := u.text("#picked")
	x, y := u.box(".ring").middle()
	require.InDelta(u, 450, y, 450, "the chart came into sight")

	u.press(kb.Escape)
	u.sees("#picked", "Click on the chart")
	u.do(chromedp.MouseClickXY(x, y))
	require.Equal(u, picked, u.text("#picked"), "a click where it was marked finds it again")

	op := u.text(".finding tr.ok [data-op]")
	u.click(".finding tr.ok [data-op]")
	u.sees("#picked", op+" at")
	u.click("#picked a")
	u.await(element(".finding:target[open]"))
}

func testMouse(u user, _ summary) {
	u.scrollTo(".plot")
	_, whole := u.shown()
	plot, band := u.box(".plot"), u.box(".band:nth-child(2)")
	_, y := plot.middle()
	u.wheel(band.X, y, -200)
	u.await(element("#axis.zoomed"))
	from, length := u.shown()
	require.InDelta(u, whole/2, length, 0.01)
	zoomed := u.box(".band:nth-child(2)")
	require.InDelta(u, band.X, zoomed.X, 2, "what is under the pointer stays")
	require.InDelta(u, 2*band.Width, zoomed.Width, 2)

	u.drag(band.X, y, -plot.Width/10)
	later, _ := u.shown()
	require.InDelta(u, from+length/10, later, 0.05)
	require.Contains(u, u.text("#picked"), "Click on the chart", "a drag is no click")

	u.click(`[aria-label="Zoom in"]`)
	_, length = u.shown()
	require.InDelta(u, whole/4, length, 0.01)
	u.click(`[aria-label="Show all"]`)
	require.Equal(u, band.Width, u.box(".band:nth-child(2)").Width)
}

func testKeyboard(u user, run summary) {
	for tabs := 0; get(u, chromedp.Evaluate[string]("document.activeElement.id")) != "axis"; tabs++ {
		require.Less(u, tabs, 40, "Tab does not reach the charts")
		u.press(kb.Tab)
	}
	_, whole := u.shown()
	u.press("+++-" + kb.ArrowRight + kb.ArrowRight + kb.ArrowLeft)
	from, length := u.shown()
	require.InDelta(u, whole/4, length, 0.01)
	require.InDelta(u, whole*7/16, from, 0.01)
	u.press("n")
	first := u.text("#picked")
	require.Regexp(u, `^op \d+ at `, first)
	u.press("n")
	require.NotEqual(u, first, u.text("#picked"))
	u.press("p0")
	require.Equal(u, first, u.text("#picked"))
	_, length = u.shown()
	require.Equal(u, whole, length)

	lost := fmt.Sprint(run.Causes[0].Messages[0])
	u.search(lost)
	u.sees("#found", "Message "+lost+": the final read does not have it")
	u.sees("#picked", "send")
	u.press(kb.Tab)
	u.search("7")
	u.sees("#found", "No operation of this run sent or read message 7.")
	u.press(kb.Tab)
	u.search("<b>x")
	u.sees("#found", `"<b>x" is not a message value`)
}

func testLooks(u user, _ summary) {
	for _, width := range []int64{1280, 390} {
		for _, scheme := range []string{"light", "dark"} {
			u.window(width, scheme)
			u.await("document.documentElement.scrollWidth <= innerWidth")
			u.shoot("top", width, scheme)
			u.scrollTo("#axis")
			u.shoot("charts", width, scheme)
			u.scrollTo("iframe")
			u.await(element("iframe[srcdoc]"))
			frame := u.box("iframe")
			require.Equal(u, scheme == "light", u.lightness(frame.X+4, frame.Y+20) > 128, "Porcupine's frame in %s", scheme)
			u.shoot("porcupine", width, scheme)
			u.scrollTo("header")
		}
	}
}

func (u user) shoot(what string, width int64, scheme string) {
	if *shots != "" {
		name := filepath.Join(*shots, fmt.Sprintf("%s-%d-%s.png", what, width, scheme))
		require.NoError(u, os.WriteFile(name, get(u, chromedp.CaptureScreenshot()), 0o644))
	}
}

// The file of a long run says what it lacks, and the server has it.
func testServed(u user, address string, lossy, long summary) {
	u.sees("#picked", "This file has ")
	history, err := os.ReadFile(filepath.Join(long.Run, "history.jsonl"))
	require.NoError(u, err)
	var value string
	for _, m := range regexp.MustCompile(`"f":"send".*"value":(\d+)`).FindAllSubmatch(history[len(history)/2:], 500) {
		if value = string(m[1]); !get(u, chromedp.Evaluate[bool](value+" in carried.messages")) {
			break
		}
	}
	u.search(value)
	u.sees("#found", "is not in this file")
	u.sees("#found", "assay show RUN --message "+value)

	u.do(chromedp.Navigate(address))
	u.sees("main", "2 of 2 runs")
	u.sees(".runs .permitted", lossy.Causes[0].Text)
	u.click("input")
	u.press("valid" + kb.Enter)
	u.sees("main", "1 of 2 runs")
	u.click(".runs .valid a")
	u.await(element("#axis[data-ready]"))
	u.search(value)
	u.sees("#found", "Message "+value+": acknowledged; the final read has it")
	u.sees("#picked", value)
}
