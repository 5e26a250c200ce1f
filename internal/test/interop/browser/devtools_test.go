package browser

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// waitTimeout limits how long the test waits for one change to the page.
const waitTimeout = 30 * time.Second

// proxyHost is a name for the loopback address that, unlike localhost, the browser does not regard
// as secure.
const proxyHost = "shop.test"

// browserTab is a browser with a single page, controlled through the DevTools protocol.
type browserTab struct {
	*testing.T
	pipe      *os.File
	sessionID string
	clicks    int // number of calls of click

	mu            sync.Mutex // guards the fields below
	lastRequestID int        // ID of the latest call
	pendingCalls  map[int]chan devToolsMessage
	errorEvents   []string // exceptions, log entries and dialogs reported by the browser
}

// devToolsMessage is a DevTools request, response or event. On the pipe, each message ends with a
// zero byte.
type devToolsMessage struct {
	ID      int             `json:"id,omitempty"`
	Session string          `json:"sessionId,omitempty"`
	Method  string          `json:"method,omitempty"`
	Params  any             `json:"params,omitempty"`
	Result  json.RawMessage `json:"result,omitempty"`
	Error   *struct {
		Message string `json:"message"`
	} `json:"error,omitempty"`
}

type devToolsParams = map[string]any

// findChromium returns the path of Chromium. If there is none, it skips the test, or fails it in
// CI.
func findChromium(t *testing.T) string {
	t.Helper()
	names := []string{"chromium", "chromium-browser", "google-chrome", "chrome"}
	if override := os.Getenv("SAMSA_CHROMIUM"); override != "" {
		names = []string{override}
	}
	for _, name := range names {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	reason := fmt.Sprintf("there is no %s on PATH; install Chromium, or set SAMSA_CHROMIUM", strings.Join(names, " or "))
	if os.Getenv("CI") == "true" {
		t.Fatal(reason)
	}
	t.Skip(reason)
	return ""
}

// openTab starts a new browser process, which is closed when the test ends.
func openTab(t *testing.T) *browserTab {
	t.Helper()
	args := []string{
		"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
		"--disable-component-update", "--disable-sync", "--user-data-dir=" + t.TempDir(), "--remote-debugging-pipe",
		"--host-resolver-rules=MAP " + proxyHost + " 127.0.0.1", "--no-proxy-server", "--hide-scrollbars",
	}
	if os.Geteuid() == 0 {
		args = append(args, "--no-sandbox") // Chromium refuses to run its sandbox as root
	}
	cmd := exec.Command(findChromium(t), args...) // stopped by Browser.close, so that it stops writing to its directory
	read, browserOut, err := os.Pipe()
	require.NoError(t, err)
	browserIn, write, err := os.Pipe()
	require.NoError(t, err)
	cmd.ExtraFiles = []*os.File{browserIn, browserOut} // file descriptors 3 and 4
	require.NoError(t, cmd.Start())
	browserIn.Close()
	browserOut.Close()
	b := &browserTab{T: t, pipe: write, pendingCalls: make(map[int]chan devToolsMessage)}
	go b.readLoop(read)
	t.Cleanup(func() {
		b.sessionID = ""
		_ = b.tryCall("Browser.close", devToolsParams{}, nil)
		killTimer := time.AfterFunc(waitTimeout, func() { _ = cmd.Process.Kill() })
		defer killTimer.Stop()
		_ = cmd.Wait()
		write.Close()
	})

	var target struct{ TargetID, SessionID string }
	b.call("Target.createTarget", devToolsParams{"url": "about:blank"}, &target)
	b.call("Target.attachToTarget", devToolsParams{"targetId": target.TargetID, "flatten": true}, &target)
	b.sessionID = target.SessionID
	for _, domain := range []string{"Page", "Runtime", "Log"} {
		b.call(domain+".enable", devToolsParams{}, nil)
	}
	return b
}

// readLoop dispatches responses and records error events until the browser exits.
func (b *browserTab) readLoop(from *os.File) {
	defer from.Close()
	for in := bufio.NewReader(from); ; {
		text, err := in.ReadBytes(0)
		if err != nil {
			return
		}
		var m devToolsMessage
		if json.Unmarshal(text[:len(text)-1], &m) != nil {
			continue
		}
		b.mu.Lock()
		switch m.Method {
		case "": // a response
			b.pendingCalls[m.ID] <- m
			delete(b.pendingCalls, m.ID)
		case "Runtime.exceptionThrown", "Log.entryAdded", "Page.javascriptDialogOpening":
			b.errorEvents = append(b.errorEvents, string(text[:len(text)-1]))
		}
		b.mu.Unlock()
	}
}

// tryCall calls a DevTools method and, unless result is nil, decodes the response into it.
func (b *browserTab) tryCall(method string, p devToolsParams, result any) error {
	response := make(chan devToolsMessage, 1)
	b.mu.Lock()
	b.lastRequestID++
	call := devToolsMessage{ID: b.lastRequestID, Session: b.sessionID, Method: method, Params: p}
	b.pendingCalls[call.ID] = response
	b.mu.Unlock()
	text, err := json.Marshal(call)
	if err != nil {
		return err
	}
	if _, err := b.pipe.Write(append(text, 0)); err != nil {
		return fmt.Errorf("%s: the browser has exited: %w", method, err)
	}
	select {
	case m := <-response:
		if m.Error != nil {
			return fmt.Errorf("%s: %s", method, m.Error.Message)
		}
		if result == nil {
			return nil
		}
		return json.Unmarshal(m.Result, result)
	case <-time.After(waitTimeout + 10*time.Second):
		return fmt.Errorf("%s: no response", method)
	}
}

// call is like tryCall, but fails the test on error.
func (b *browserTab) call(method string, p devToolsParams, result any) {
	b.Helper()
	require.NoError(b, b.tryCall(method, p, result))
}

// evaluate returns the value of a JavaScript expression in the page. If the value is a promise,
// evaluate awaits it.
func (b *browserTab) evaluate(expression string) (any, error) {
	var got struct {
		Result    struct{ Value any }
		Exception *struct {
			Exception struct{ Description string }
		} `json:"exceptionDetails"`
	}
	err := b.tryCall("Runtime.evaluate", devToolsParams{"expression": expression, "awaitPromise": true, "returnByValue": true}, &got)
	if err == nil && got.Exception != nil {
		err = fmt.Errorf("%s: %s", expression, got.Exception.Exception.Description)
	}
	return got.Result.Value, err
}

// waitFor waits until a JavaScript expression is true on a fully loaded page, even across page
// navigations. A page that is still loading has its text, but may lack its style sheet and scripts.
func (b *browserTab) waitFor(condition string) {
	b.Helper()
	wait := fmt.Sprintf(`new Promise(done => {
		const begun = Date.now();
		const poll = () => document.readyState == "complete" && (%s) ? done(true) : Date.now() - begun > %d ? done(false) : setTimeout(poll, 20);
		poll();
	})`, condition, waitTimeout.Milliseconds())
	for begun := time.Now(); ; {
		ok, err := b.evaluate(wait)
		if ok == true {
			return
		}
		if time.Since(begun) > waitTimeout { // otherwise retry: a navigation interrupted the script
			text, _ := b.evaluate("document.body.innerText")
			require.Fail(b, "timed out waiting for the page", "%s is not true, %v:\n%v", condition, err, text)
		}
	}
}

// waitForText waits until the page contains the given text.
func (b *browserTab) waitForText(want string) {
	b.Helper()
	b.waitFor(fmt.Sprintf("document.body?.innerText.includes(%q)", want))
}

// click waits for the first element that matches selector and has the given text, and clicks it. A
// text that ends in "…" matches as a prefix. The element must not be covered by another one. A
// single script finds and clicks the element, because the page may be replaced at any time.
//
// The navigation that a click starts can interrupt the script's response, and waitFor then repeats
// the script on the new page. The tab's session storage tells it that the click has been made.
func (b *browserTab) click(selector, text string) {
	b.Helper()
	label, isPrefix := strings.CutSuffix(text, "…")
	b.clicks++
	b.waitFor(fmt.Sprintf(`(() => {
		if (sessionStorage.lastClick == %[4]d) return true;
		const e = [...document.querySelectorAll(%[1]q)].find(e => e.innerText.trim() == %[2]q || %[3]t && e.innerText.trim().startsWith(%[2]q));
		if (!e) return false;
		e.scrollIntoView({block: "center"});
		const r = e.getClientRects()[0];
		const hit = r && document.elementFromPoint(r.x + r.width / 2, r.y + r.height / 2);
		if (!hit || !e.contains(hit)) return false;
		sessionStorage.lastClick = %[4]d;
		hit.click();
		return true;
	})()`, selector, label, isPrefix, b.clicks))
}

// fillField types text into the form field with the given name.
func (b *browserTab) fillField(name, text string) {
	b.Helper()
	b.waitFor(fmt.Sprintf("document.querySelector('[name=%s]')", name))
	b.run(fmt.Sprintf("document.querySelector('[name=%s]').focus()", name))
	b.call("Input.insertText", devToolsParams{"text": text}, nil)
}

// pressEnter presses the Enter key on the focused element.
func (b *browserTab) pressEnter() {
	b.Helper()
	b.pressKey("Enter", '\r')
}

// pressKey presses a key whose code is also its character.
func (b *browserTab) pressKey(key string, code rune) {
	b.Helper()
	for _, event := range []string{"keyDown", "keyUp"} {
		b.call("Input.dispatchKeyEvent", devToolsParams{"type": event, "key": key, "windowsVirtualKeyCode": code, "text": string(code)}, nil)
	}
}

// navigate loads an address, and waits for the page.
func (b *browserTab) navigate(url string) {
	b.Helper()
	b.call("Page.navigate", devToolsParams{"url": url}, nil)
	b.waitFor(fmt.Sprintf("location.href == %q", url))
}

// reload waits for the new page. Like a visitor who confirms it, this repeats the POST that has led to the old one.
func (b *browserTab) reload() {
	b.Helper()
	b.run("window.isOld = true")
	b.call("Page.reload", devToolsParams{}, nil)
	b.waitFor("!window.isOld")
}

// run evaluates a script, and fails the test if it throws.
func (b *browserTab) run(script string) any {
	b.Helper()
	value, err := b.evaluate(script)
	require.NoError(b, err)
	return value
}

// setWindow sets the size of the window.
func (b *browserTab) setWindow(width, height int) {
	b.Helper()
	b.call("Emulation.setDeviceMetricsOverride", devToolsParams{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false}, nil)
}

// screenshot renders the page at the given window size. It returns a PNG reduced to 256 colors, to
// keep the file small.
func (b *browserTab) screenshot(width, height int) []byte {
	b.Helper()
	b.setWindow(width, height)
	var got struct{ Data string }
	b.call("Page.captureScreenshot", devToolsParams{"format": "png"}, &got)
	large, err := base64.StdEncoding.DecodeString(got.Data)
	require.NoError(b, err)
	full, err := png.Decode(bytes.NewReader(large))
	require.NoError(b, err)
	counts := make(map[color.Color]int)
	for y := range height {
		for x := range width {
			counts[full.At(x, y)]++
		}
	}
	frequent := slices.SortedFunc(maps.Keys(counts), func(a, b color.Color) int { return counts[b] - counts[a] })
	paletted := image.NewPaletted(full.Bounds(), frequent[:min(len(frequent), 256)])
	draw.Draw(paletted, paletted.Rect, full, image.Point{}, draw.Src)
	var small bytes.Buffer
	require.NoError(b, (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&small, paletted))
	return small.Bytes()
}
