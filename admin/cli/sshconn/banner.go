package sshconn

import (
	"io"
	"strings"
	"sync"
	"time"

	"skep/store/plaintext"
)

// bannerDelay is longer than a login takes that needs nothing from the user.
const bannerDelay = 2 * time.Second

// banner shows what ssh prints during a login that then stalls. A server such as Tailscale SSH sends a link in its banner,
// and holds the login until the user has opened it. Other text stays hidden: a legal notice would precede the output of
// every command, and ssh's errors are reported when it exits.
type banner struct {
	out io.Writer

	mu      sync.Mutex
	pending tail
	timer   *time.Timer // runs while pending has text
	isOver  bool
}

// Write takes ssh's standard error.
func (b *banner) Write(text []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.isOver {
		return len(text), nil
	}
	if len(b.pending) == 0 {
		b.timer = time.AfterFunc(bannerDelay, b.show)
	}
	return b.pending.Write(text)
}

func (b *banner) show() {
	b.mu.Lock()
	defer b.mu.Unlock()
	// The server's login scripts write here too, and ssh does not defuse their control characters.
	text := plaintext.Defuse(strings.ReplaceAll(string(b.pending), "\r", ""))
	b.pending = nil
	_, _ = io.WriteString(b.out, text)
}

// end is called when the login has succeeded or failed.
func (b *banner) end() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.isOver = true
	b.pending = nil
	if b.timer != nil {
		b.timer.Stop()
	}
}

// bannerEnder reads ssh's standard output, which is silent until the login is over.
type bannerEnder struct {
	stdout io.Reader
	banner *banner
}

func (r bannerEnder) Read(p []byte) (int, error) {
	defer r.banner.end()
	return r.stdout.Read(p)
}
