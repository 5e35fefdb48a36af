package browser

import (
	"fmt"
	"strings"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"
)

// view is what a report shows of the user's choices.
type view struct {
	Incident, Range, Fields, Picked, Found, Target string
	Entries                                        []entry
}

func (u user) view() view {
	u.Helper()
	return view{
		Incident: u.evaluate(querySelector(".incident.selected") + ".id"),
		Range:    u.text("#range"), Picked: u.text("#picked"), Found: u.text("#found"),
		Fields:  u.evaluate(`[...document.querySelectorAll("#charts :is(input, select)")].map((e) => e.value + " " + e.checked).join()`),
		Target:  u.evaluate(querySelector(".target") + `?.id ?? ""`),
		Entries: u.entries(),
	}
}

// awaitFollowing waits until the list has the period that the charts display.
func (u user) awaitFollowing() {
	u.Helper()
	from, length := u.visibleRange()
	u.await(fmt.Sprintf("Math.abs(%s.value - %f) < 0.003 && Math.abs(%s.value - %f) < 0.003",
		querySelector("[name=from]"), from, querySelector("[name=to]"), from+length))
}

// requireRestored opens the current address in a new page, and requires the same view.
func (u user) requireRestored() {
	u.Helper()
	want := u.view()
	u.open(u.evaluate("location.href"))
	require.Equal(u, want, u.view())
}

func (u user) awaitInViewport(selector string) {
	u.Helper()
	u.await("(r => r.top >= 0 && r.top < innerHeight)(" + querySelector(selector) + ".getBoundingClientRect())")
}

func testAddressRestoresView(u user, run summary) {
	u.click(`#incidents [href="#incident=2"]`)
	u.awaitText(".incident.selected", run.Incidents[1].Cause.Text)
	initial := u.view()

	lost := fmt.Sprint(run.Causes[0].Messages[0])
	u.search(lost)
	u.awaitText("#found", "Message "+lost)
	u.awaitFollowing()
	u.requireRestored()

	u.click(`[aria-label="Zoom out"]`)
	u.awaitFollowing()
	u.click(".chip.event")
	u.click("[name=text]")
	u.press("n2")
	require.NotEmpty(u, u.entries())
	u.requireRestored()
	u.awaitInViewport("#axis")
	u.saveScreenshot("restored", 1280, "light")

	filtered := u.view()
	for _, kind := range []string{"fault", "anomaly"} {
		u.click(`.incident.selected .facts [href^="#` + kind + `"]`)
		u.await(`location.hash.includes("at=` + kind + `")`)
		filtered.Target = u.view().Target
		require.Contains(u, filtered.Target, kind)
		require.Equal(u, filtered, u.view(), "a link to an element must keep the view")
		u.requireRestored()
		u.awaitInViewport(".target")
	}

	u.click("#reset")
	u.await(querySelector("#found:empty"))
	require.Equal(u, initial, u.view())
	require.Equal(u, "#incident=2", u.evaluate("location.hash"))
}

func testPeriodFollowsZoom(u user, _ summary) {
	page, _, _ := strings.Cut(u.evaluate("location.href"), "#")
	u.open(page + "#from=4&to=8")
	u.awaitInViewport("#axis")
	from, length := u.visibleRange()
	require.Equal(u, []float64{3.5, 5}, []float64{from, length}, "the period, with a margin")

	u.click(`[aria-label="Zoom in"]`)
	u.awaitFollowing()
	u.requireOrderedWithinPeriod()

	_, to := u.selectedPeriod()
	u.do(chromedp.Focus("[name=from]"))
	u.evaluate(`document.activeElement.select(), ""`)
	u.press("48" + kb.Enter)
	u.awaitText("#omitted", "The period ends before it begins")
	typedFrom, keptTo := u.selectedPeriod()
	require.Equal(u, []float64{48, to}, []float64{typedFrom, keptTo})

	u.open(page)
	u.scrollTo(".plot")
	x, y := u.boundingBox(".plot").center()
	u.drag(x, y, 100)
	u.requireRestored() // a period on a chart that is not zoomed
}
