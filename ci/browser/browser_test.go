// Package browser tests the report and `assay serve` in Chromium, with mouse and keyboard input. It
// is a separate module, so that users of assay do not depend on the browser driver.
package browser

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"image/color"
	"image/png"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"
)

// waitTimeout is generous, to allow for a busy machine. A passing test never waits this long.
const waitTimeout = 30 * time.Second

// startBrowser starts Chromium and returns the context of a tab. The browser can reach only
// loopback, and any JavaScript error fails the test.
func startBrowser(t *testing.T) context.Context {
	var path string
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if found, err := exec.LookPath(name); err == nil && path == "" {
			path = found
		}
	}
	if path == "" {
		require.NotEqual(t, "true", os.Getenv("CI"), "CI needs a browser: install chromium")
		t.Skip("NOT TESTED: the report in a browser: chromium is not installed")
	}
	// chromedp turns the sandbox off for root only.
	ctx, stop := chromedp.NewExecAllocator(context.Background(), append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.DisableGPU, chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"))...)
	ctx, closeTab := chromedp.NewContext(ctx)
	require.NoError(t, chromedp.Do(ctx))
	console, done := chromedp.Console(ctx), make(chan struct{})
	go func() {
		defer close(done)
		for m, err := range console {
			if err == nil && (m.Type == chromedp.ConsoleException || m.Type == chromedp.ConsoleError) {
				t.Errorf("the page has an error: %s", m.Text)
			}
		}
	}()
	t.Cleanup(func() {
		closeTab()
		stop()
		<-done
	})
	return ctx
}

// buildAssay builds assay from this checkout.
func buildAssay(t *testing.T) string {
	program := filepath.Join(t.TempDir(), "assay")
	cmd := exec.Command("go", "build", "-ldflags=-s -w", "-o", program, "./cmd/assay")
	cmd.Dir = "../.."
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return program
}

// summary is the part of the `assay run --json` output that the tests use.
type summary struct {
	Run       string
	Incidents []struct {
		Cause struct{ Text string }
	}
	Causes []struct {
		Name, Text string
		Messages   []int64
	}
}

func recordRun(t *testing.T, program, store string, wantExit int, args string) (s summary) {
	cmd := exec.Command(program, append([]string{"run", "--json", "--keep", "always", "--store", store}, strings.Fields(args)...)...)
	out, _ := cmd.Output() // the exit code is checked below
	require.Equal(t, wantExit, cmd.ProcessState.ExitCode(), "%s", out)
	require.NoError(t, json.Unmarshal(out, &s))
	return s
}

// startServer starts `assay serve`, and returns its address.
func startServer(t *testing.T, program, store string) string {
	cmd := exec.Command(program, "serve", store)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		require.NoError(t, cmd.Process.Signal(os.Interrupt))
		require.NoError(t, cmd.Wait(), "the server must exit cleanly on Ctrl-C")
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	address := regexp.MustCompile(`http://127\.0\.0\.1:\d+/\w+/`).FindString(line)
	require.NotEmpty(t, address, line)
	return address
}

// user simulates mouse and keyboard input in a browser tab.
type user struct {
	*testing.T
	tab context.Context
}

func runAction[T any](u user, action chromedp.Action[T]) T {
	u.Helper()
	ctx, cancel := context.WithTimeout(u.tab, waitTimeout)
	defer cancel()
	v, err := chromedp.Run(ctx, action)
	require.NoError(u, err)
	return v
}

func (u user) do(steps ...chromedp.Action[chromedp.Void]) {
	u.Helper()
	runAction(u, chromedp.Steps(steps...))
}

// await waits until a JavaScript expression is true, even across page navigation.
func (u user) await(expression string) {
	u.Helper()
	require.Eventually(u, func() bool {
		ok, err := chromedp.Run(u.tab, chromedp.Evaluate[bool]("!!("+expression+")"))
		return err == nil && ok
	}, waitTimeout, 10*time.Millisecond, expression)
}

func querySelector(selector string) string {
	return fmt.Sprintf("document.querySelector(%q)", selector)
}

// awaitText waits until an element contains the text.
func (u user) awaitText(selector, text string) {
	u.Helper()
	u.await(fmt.Sprintf("%s.innerText.includes(%q)", querySelector(selector), text))
}

func (u user) text(selector string) string {
	u.Helper()
	return runAction(u, chromedp.Evaluate[string](querySelector(selector)+".innerText"))
}

// open opens a report, and waits until its operations have loaded.
func (u user) open(url string) {
	u.Helper()
	u.do(chromedp.Navigate("about:blank"), chromedp.Navigate(url)) // a new fragment alone would not load the page
	u.await(querySelector("#axis[data-ready]"))
}

func (u user) press(keys string) {
	u.Helper()
	u.do(chromedp.KeyEvent(keys))
}

// shortcut sends a key as a single event, as a real keyboard does. KeyEvent would insert the
// character even though the page has handled the key.
func (u user) shortcut(key string) {
	u.Helper()
	_, err := chromedp.Call(u.tab, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: input.DispatchKeyEventTypeKeyDown, Key: key, Text: key})
	require.NoError(u, err)
}

func (u user) search(text string) {
	u.Helper()
	u.shortcut("/")
	u.press(text + kb.Enter)
}

// box is a rectangle in viewport coordinates.
type box struct{ X, Y, Width, Height float64 }

func (b box) center() (x, y float64) { return b.X + b.Width/2, b.Y + b.Height/2 }

func (u user) boundingBox(selector string) box {
	u.Helper()
	b := runAction(u, chromedp.Evaluate[[4]float64]("(r => [r.x, r.y, r.width, r.height])("+querySelector(selector)+".getBoundingClientRect())"))
	return box{b[0], b[1], b[2], b[3]}
}

func (u user) scrollTo(selector string) {
	u.Helper()
	runAction(u, chromedp.Evaluate[bool](querySelector(selector)+".scrollIntoView({block: 'center'}), true"))
}

func (u user) click(selector string) {
	u.Helper()
	u.scrollTo(selector)
	u.do(chromedp.MouseClickXY(u.boundingBox(selector).center()))
}

func (u user) drag(x, y, delta float64, modifiers ...chromedp.Modifier) {
	u.Helper()
	u.do(chromedp.MouseEvent(input.DispatchMouseEventTypeMousePressed, x, y, chromedp.ButtonLeft, chromedp.ClickCount(1),
		chromedp.ButtonModifiers(modifiers...)),
		chromedp.MouseEvent(input.DispatchMouseEventTypeMouseMoved, x+delta, y, chromedp.ButtonLeft),
		chromedp.MouseEvent(input.DispatchMouseEventTypeMouseReleased, x+delta, y, chromedp.ButtonLeft, chromedp.ClickCount(1)))
}

func (u user) wheel(x, y, delta float64) {
	u.Helper()
	u.do(chromedp.MouseEvent(input.DispatchMouseEventTypeMouseWheel, x, y, func(p *input.DispatchMouseEventParams) {
		p.DeltaX, p.DeltaY = 0.01, delta // the driver omits a zero delta, but the browser requires both
	}))
}

// visibleRange returns the time range that the charts display, in seconds.
func (u user) visibleRange() (from, length float64) {
	u.Helper()
	var to float64
	_, err := fmt.Sscanf(u.text("#range"), "%f s to %f s", &from, &to)
	require.NoError(u, err)
	return from, to - from
}

// setViewport sets the window width and the color scheme.
func (u user) setViewport(width int64, scheme string) {
	u.Helper()
	u.do(chromedp.EmulateViewport(width, 900))
	_, err := chromedp.Call(u.tab, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
	})
	require.NoError(u, err)
}

// pixelBrightness returns the gray level of a screen pixel, from 0 to 255.
func (u user) pixelBrightness(x, y float64) uint8 {
	u.Helper()
	screenshot, err := png.Decode(bytes.NewReader(runAction(u, chromedp.CaptureScreenshot())))
	require.NoError(u, err)
	return color.GrayModel.Convert(screenshot.At(int(x), int(y))).(color.Gray).Y
}
