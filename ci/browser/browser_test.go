// Package browser tests the report and `assay serve` in Chromium, with mouse and keyboard. It is a
// module of its own, so that users of assay do not get the browser's driver.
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

// patience is for a busy machine. Nothing waits that long when all is well.
const patience = 30 * time.Second

// startBrowser returns a tab. It reaches nothing but loopback, and an error of a script fails the
// test.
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

// build builds assay from this checkout.
func build(t *testing.T) string {
	program := filepath.Join(t.TempDir(), "assay")
	cmd := exec.Command("go", "build", "-ldflags=-s -w", "-o", program, "./cmd/assay")
	cmd.Dir = "../.."
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return program
}

// summary is what the tests need of `assay run --json`.
type summary struct {
	Run    string
	Causes []struct {
		Name, Text string
		Messages   []int64
	}
}

func record(t *testing.T, program, store string, exit int, args string) (s summary) {
	cmd := exec.Command(program, append([]string{"run", "--json", "--keep", "always", "--store", store}, strings.Fields(args)...)...)
	out, _ := cmd.Output() // the exit code says more
	require.Equal(t, exit, cmd.ProcessState.ExitCode(), "%s", out)
	require.NoError(t, json.Unmarshal(out, &s))
	return s
}

// serve starts `assay serve`, and returns its address.
func serve(t *testing.T, program, store string) string {
	cmd := exec.Command(program, "serve", store)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		require.NoError(t, cmd.Process.Signal(os.Interrupt))
		require.NoError(t, cmd.Wait(), "Ctrl-C is the usual end")
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	address := regexp.MustCompile(`http://127\.0\.0\.1:\d+/`).FindString(line)
	require.NotEmpty(t, address, line)
	return address
}

// user works with the tab.
type user struct {
	*testing.T
	tab context.Context
}

func get[T any](u user, action chromedp.Action[T]) T {
	u.Helper()
	ctx, cancel := context.WithTimeout(u.tab, patience)
	defer cancel()
	v, err := chromedp.Run(ctx, action)
	require.NoError(u, err)
	return v
}

func (u user) do(steps ...chromedp.Action[chromedp.Void]) {
	u.Helper()
	get(u, chromedp.Steps(steps...))
}

// await waits until an expression is true, also across a change of the page.
func (u user) await(expression string) {
	u.Helper()
	require.Eventually(u, func() bool {
		yes, err := chromedp.Run(u.tab, chromedp.Evaluate[bool]("!!("+expression+")"))
		return err == nil && yes
	}, patience, 10*time.Millisecond, expression)
}

func element(selector string) string { return fmt.Sprintf("document.querySelector(%q)", selector) }

// sees waits until an element has a text.
func (u user) sees(selector, text string) {
	u.Helper()
	u.await(fmt.Sprintf("%s.innerText.includes(%q)", element(selector), text))
}

func (u user) text(selector string) string {
	u.Helper()
	return get(u, chromedp.Evaluate[string](element(selector)+".innerText"))
}

// open opens a report, and waits until it has its operations.
func (u user) open(url string) {
	u.Helper()
	u.do(chromedp.Navigate(url))
	u.await(element("#axis[data-ready]"))
}

func (u user) press(keys string) {
	u.Helper()
	u.do(chromedp.KeyEvent(keys))
}

// search presses / and types a text. The / is one event, as from a keyboard: KeyEvent would type
// it although the page has taken the key.
func (u user) search(text string) {
	u.Helper()
	_, err := chromedp.Call(u.tab, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: input.DispatchKeyEventTypeKeyDown, Key: "/", Text: "/"})
	require.NoError(u, err)
	u.press(text + kb.Enter)
}

// box is a place in the window.
type box struct{ X, Y, Width, Height float64 }

func (b box) middle() (x, y float64) { return b.X + b.Width/2, b.Y + b.Height/2 }

func (u user) box(selector string) box {
	u.Helper()
	b := get(u, chromedp.Evaluate[[4]float64]("(r => [r.x, r.y, r.width, r.height])("+element(selector)+".getBoundingClientRect())"))
	return box{b[0], b[1], b[2], b[3]}
}

func (u user) scrollTo(selector string) {
	u.Helper()
	get(u, chromedp.Evaluate[bool](element(selector)+".scrollIntoView({block: 'center'}), true"))
}

func (u user) click(selector string) {
	u.Helper()
	u.scrollTo(selector)
	u.do(chromedp.MouseClickXY(u.box(selector).middle()))
}

func (u user) drag(x, y, by float64) {
	u.Helper()
	u.do(chromedp.MouseEvent(input.DispatchMouseEventTypeMousePressed, x, y, chromedp.ButtonLeft, chromedp.ClickCount(1)),
		chromedp.MouseEvent(input.DispatchMouseEventTypeMouseMoved, x+by, y, chromedp.ButtonLeft),
		chromedp.MouseEvent(input.DispatchMouseEventTypeMouseReleased, x+by, y, chromedp.ButtonLeft, chromedp.ClickCount(1)))
}

func (u user) wheel(x, y, by float64) {
	u.Helper()
	u.do(chromedp.MouseEvent(input.DispatchMouseEventTypeMouseWheel, x, y, func(p *input.DispatchMouseEventParams) {
		p.DeltaX, p.DeltaY = 0.01, by // the driver leaves a 0 out, and the browser wants both
	}))
}

// shown is the time that the charts show, in seconds.
func (u user) shown() (from, length float64) {
	u.Helper()
	var to float64
	_, err := fmt.Sscanf(u.text("#range"), "%f s to %f s", &from, &to)
	require.NoError(u, err)
	return from, to - from
}

// window sets the width of the window and the colour scheme.
func (u user) window(width int64, scheme string) {
	u.Helper()
	u.do(chromedp.EmulateViewport(width, 900))
	_, err := chromedp.Call(u.tab, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
	})
	require.NoError(u, err)
}

// lightness is that of a pixel on the screen, from 0 to 255.
func (u user) lightness(x, y float64) uint8 {
	u.Helper()
	picture, err := png.Decode(bytes.NewReader(get(u, chromedp.CaptureScreenshot())))
	require.NoError(u, err)
	return color.GrayModel.Convert(picture.At(int(x), int(y))).(color.Gray).Y
}
