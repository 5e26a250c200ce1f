package browser

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// patience is how long the test waits for one change of a page.
const patience = 30 * time.Second

// A tab is a browser with one page, which the test controls by the DevTools protocol.
type tab struct {
	*testing.T
	to      *os.File
	session string

	mu      sync.Mutex // guards all below
	last    int        // the number of the last call
	answers map[int]chan message
	faults  []string // that the browser has reported
}

// A message is a call, an answer or an event. A zero byte ends each one.
type message struct {
	ID      int             `json:"id,omitempty"`
	Session string          `json:"sessionId,omitempty"`
	Method  string          `json:"method,omitempty"`
	Params  any             `json:"params,omitempty"`
	Result  json.RawMessage `json:"result,omitempty"`
	Error   *struct {
		Message string `json:"message"`
	} `json:"error,omitempty"`
}

type params = map[string]any

// find returns the path of Chromium. Without one the test is skipped, and fails in CI.
func find(t *testing.T) string {
	t.Helper()
	names := []string{"chromium", "chromium-browser", "google-chrome", "chrome"}
	if own := os.Getenv("SAMSA_CHROMIUM"); own != "" {
		names = []string{own}
	}
	for _, name := range names {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	why := fmt.Sprintf("there is no %s on PATH; install Chromium, or set SAMSA_CHROMIUM", strings.Join(names, " or "))
	if os.Getenv("CI") == "true" {
		t.Fatal(why)
	}
	t.Skip(why)
	return ""
}

// open starts a browser of its own, which ends with the test.
func open(t *testing.T) *tab {
	t.Helper()
	args := []string{
		"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
		"--disable-component-update", "--disable-sync", "--user-data-dir=" + t.TempDir(), "--remote-debugging-pipe",
	}
	if os.Geteuid() == 0 {
		args = append(args, "--no-sandbox") // Chromium does not start as root with it
	}
	cmd := exec.Command(find(t), args...) // it ends by Browser.close, so that it leaves its directory alone
	read, toUs, err := os.Pipe()
	require.NoError(t, err)
	fromUs, write, err := os.Pipe()
	require.NoError(t, err)
	cmd.ExtraFiles = []*os.File{fromUs, toUs} // descriptors 3 and 4
	require.NoError(t, cmd.Start())
	fromUs.Close()
	toUs.Close()
	b := &tab{T: t, to: write, answers: make(map[int]chan message)}
	go b.listen(read)
	t.Cleanup(func() {
		b.session = ""
		_ = b.try("Browser.close", params{}, nil)
		late := time.AfterFunc(patience, func() { _ = cmd.Process.Kill() })
		defer late.Stop()
		_ = cmd.Wait()
		write.Close()
	})

	var target struct{ TargetID, SessionID string }
	b.call("Target.createTarget", params{"url": "about:blank"}, &target)
	b.call("Target.attachToTarget", params{"targetId": target.TargetID, "flatten": true}, &target)
	b.session = target.SessionID
	for _, domain := range []string{"Page", "Runtime", "Log"} {
		b.call(domain+".enable", params{}, nil)
	}
	return b
}

// listen takes in what the browser says, until it ends.
func (b *tab) listen(from *os.File) {
	defer from.Close()
	for in := bufio.NewReader(from); ; {
		text, err := in.ReadBytes(0)
		if err != nil {
			return
		}
		var m message
		if json.Unmarshal(text[:len(text)-1], &m) != nil {
			continue
		}
		b.mu.Lock()
		switch m.Method {
		case "": // an answer
			b.answers[m.ID] <- m
			delete(b.answers, m.ID)
		case "Runtime.exceptionThrown", "Log.entryAdded", "Page.javascriptDialogOpening":
			b.faults = append(b.faults, string(text[:len(text)-1]))
		}
		b.mu.Unlock()
	}
}

// try makes one call, and fills in result with its answer.
func (b *tab) try(method string, p params, result any) error {
	answer := make(chan message, 1)
	b.mu.Lock()
	b.last++
	call := message{ID: b.last, Session: b.session, Method: method, Params: p}
	b.answers[call.ID] = answer
	b.mu.Unlock()
	text, err := json.Marshal(call)
	if err != nil {
		return err
	}
	if _, err := b.to.Write(append(text, 0)); err != nil {
		return fmt.Errorf("%s: the browser has ended: %w", method, err)
	}
	select {
	case m := <-answer:
		if m.Error != nil {
			return fmt.Errorf("%s: %s", method, m.Error.Message)
		}
		if result == nil {
			return nil
		}
		return json.Unmarshal(m.Result, result)
	case <-time.After(patience + 10*time.Second):
		return fmt.Errorf("%s: no answer", method)
	}
}

func (b *tab) call(method string, p params, result any) {
	b.Helper()
	require.NoError(b, b.try(method, p, result))
}

// value returns what an expression has come to in the page. A promise is waited for.
func (b *tab) value(expression string) (any, error) {
	var got struct {
		Result    struct{ Value any }
		Exception *struct {
			Exception struct{ Description string }
		} `json:"exceptionDetails"`
	}
	err := b.try("Runtime.evaluate", params{"expression": expression, "awaitPromise": true, "returnByValue": true}, &got)
	if err == nil && got.Exception != nil {
		err = fmt.Errorf("%s: %s", expression, got.Exception.Exception.Description)
	}
	return got.Result.Value, err
}

// await waits until an expression is true. The page may change meanwhile.
func (b *tab) await(condition string) {
	b.Helper()
	wait := fmt.Sprintf(`new Promise(done => {
		const begun = Date.now();
		const look = () => (%s) ? done(true) : Date.now() - begun > %d ? done(false) : setTimeout(look, 20);
		look();
	})`, condition, patience.Milliseconds())
	for begun := time.Now(); ; {
		ok, err := b.value(wait)
		if ok == true {
			return
		}
		if time.Since(begun) > patience { // before that, another page has come
			text, _ := b.value("document.body.innerText")
			require.Fail(b, "the page does not change", "%s is not true, %v:\n%v", condition, err, text)
		}
	}
}

// text waits until the page has a text.
func (b *tab) text(want string) {
	b.Helper()
	b.await(fmt.Sprintf("document.body?.innerText.includes(%q)", want))
}

// click clicks on the first element that a selector finds and that has a text; "<img…" is the beginning
// of one. Nothing may cover it. All of that is one step, because the page may be replaced at any time.
func (b *tab) click(selector, text string) {
	b.Helper()
	start, part := strings.CutSuffix(text, "…")
	b.await(fmt.Sprintf(`(() => {
		const e = [...document.querySelectorAll(%q)].find(e => e.innerText.trim() == %[2]q || %t && e.innerText.trim().startsWith(%[2]q));
		if (!e) return false;
		e.scrollIntoView({block: "center"});
		const r = e.getClientRects()[0];
		const hit = r && document.elementFromPoint(r.x + r.width / 2, r.y + r.height / 2);
		if (!hit || !e.contains(hit)) return false;
		hit.click();
		return true;
	})()`, selector, start, part))
}

// fill types a text into the field of a form.
func (b *tab) fill(name, text string) {
	b.Helper()
	b.await(fmt.Sprintf("document.querySelector('[name=%s]')", name))
	_, err := b.value(fmt.Sprintf("document.querySelector('[name=%s]').focus()", name))
	require.NoError(b, err)
	b.call("Input.insertText", params{"text": text}, nil)
}

// picture returns the page as it looks in a window of that size, as a small PNG.
func (b *tab) picture(width, height int) []byte {
	b.Helper()
	b.call("Emulation.setDeviceMetricsOverride", params{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false}, nil)
	var got struct{ Data string }
	b.call("Page.captureScreenshot", params{"format": "png"}, &got)
	large, err := base64.StdEncoding.DecodeString(got.Data)
	require.NoError(b, err)
	full, err := png.Decode(bytes.NewReader(large))
	require.NoError(b, err)
	few := image.NewPaletted(full.Bounds(), nil)
	seen := make(map[color.Color]uint8)
	for y := range height {
		for x := range width {
			r, g, b, _ := full.At(x, y).RGBA()
			c := color.RGBA{uint8(r >> 11 * 255 / 31), uint8(g >> 11 * 255 / 31), uint8(b >> 11 * 255 / 31), 255}
			if _, ok := seen[c]; !ok {
				if len(few.Palette) < 256 {
					few.Palette = append(few.Palette, c)
				}
				seen[c] = uint8(few.Palette.Index(c))
			}
			few.SetColorIndex(x, y, seen[c])
		}
	}
	var small bytes.Buffer
	require.NoError(b, (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&small, few))
	return small.Bytes()
}
