package sitetest

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/websocket"
)

// dial connects from the clients' machine.
func (r *rig) dial(ctx context.Context, at netip.Addr, port string) (c net.Conn, err error) {
	err = r.outside.DoInNetwork(func() (err error) {
		c, err = (&net.Dialer{Timeout: 3 * time.Second}).DialContext(ctx, "tcp", net.JoinHostPort(at.String(), port))
		return err
	})
	return c, err
}

// client returns a client for which every name leads to one address. It follows no redirect.
func (r *rig) client(at netip.Addr, http2 bool) *http.Client {
	t := &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: r.roots}, ForceAttemptHTTP2: http2,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			_, port, _ := net.SplitHostPort(address)
			return r.dial(ctx, at, port)
		},
	}
	r.tb.Cleanup(t.CloseIdleConnections)
	return &http.Client{Transport: t, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// ask returns the protocol, the status, the place of a redirect and the body, or else the error.
func ask(c *http.Client, method, url string, headers ...string) string {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, url, http.NoBody)
	if err != nil {
		return err.Error()
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Add(name, value)
	}
	resp, err := c.Do(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%s %d %s%s", resp.Proto, resp.StatusCode, resp.Header.Get("Location"), body)
}

// get asks on a connection of its own.
func (r *rig) get(at netip.Addr, url string, headers ...string) string {
	c := r.client(at, false)
	defer c.CloseIdleConnections()
	return ask(c, http.MethodGet, url, headers...)
}

func (r *rig) awaitPage(at netip.Addr, url, pattern string) string {
	r.tb.Helper()
	return r.await(pattern, func() string { return r.get(at, url) })
}

// load is requests to every node, on kept connections of both protocols and on new ones. They are POSTs,
// which a client does not repeat.
type load struct {
	stop func()

	mu       sync.Mutex
	answers  int
	failures []string
}

func (r *rig) startLoad(url string) *load {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	l := &load{stop: func() {
		cancel()
		wg.Wait()
	}}
	r.tb.Cleanup(l.stop)
	for _, at := range r.addresses() {
		fresh := r.client(at, false)
		fresh.Transport.(*http.Transport).DisableKeepAlives = true
		for _, c := range []*http.Client{r.client(at, false), r.client(at, true), fresh} {
			wg.Go(func() { l.run(ctx, c, at, url) })
		}
	}
	return l
}

func (l *load) run(ctx context.Context, c *http.Client, at netip.Addr, url string) {
	pace := time.NewTicker(25 * time.Millisecond)
	defer pace.Stop()
	for ; ctx.Err() == nil; <-pace.C {
		got := ask(c, http.MethodPost, url)
		l.mu.Lock()
		if l.answers++; !strings.Contains(got, " 200 name=") {
			l.failures = append(l.failures, fmt.Sprintf("%s at %s: %s", time.Now().Format("15:04:05.000"), at, got))
		}
		l.mu.Unlock()
	}
}

// take waits for some more requests. It returns how many there were since the last call, and those that failed.
func (l *load) take(r *rig) (answers int, failures []string) {
	count := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.answers
	}
	enough := count() + 100
	r.await("true", func() string { return fmt.Sprint(count() >= enough) })
	l.mu.Lock()
	defer l.mu.Unlock()
	answers, failures, l.answers, l.failures = l.answers, l.failures, 0, nil
	return answers, failures
}

// openSocket opens a websocket that returns what it is sent.
func (r *rig) openSocket(at netip.Addr, host string) io.ReadWriter {
	r.tb.Helper()
	c, err := r.dial(r.tb.Context(), at, "443")
	must(r.tb, err)
	r.tb.Cleanup(func() { _ = c.Close() })
	must(r.tb, c.SetDeadline(time.Now().Add(10*time.Minute)))
	config, err := websocket.NewConfig("wss://"+host+"/socket", "https://"+host)
	must(r.tb, err)
	socket, err := websocket.NewClient(config, tls.Client(c, &tls.Config{RootCAs: r.roots, ServerName: host}))
	must(r.tb, err)
	return socket
}

// openStream opens a request of HTTP/2 that returns what it is sent. end returns its trailer.
func (r *rig) openStream(at netip.Addr, host string) (stream io.ReadWriter, end func() string) {
	r.tb.Helper()
	body, w := io.Pipe()
	r.tb.Cleanup(func() { _ = w.Close() })
	req, err := http.NewRequestWithContext(r.tb.Context(), http.MethodPost, "https://"+host+"/stream", body)
	must(r.tb, err)
	req.Header.Set("Content-Type", "application/grpc")
	req.Header.Set("Te", "trailers")
	resp, err := r.client(at, true).Do(req) //nolint:bodyclose // end does, or the test's context
	must(r.tb, err)
	end = func() string {
		_ = w.Close()
		_, _ = io.Copy(io.Discard, resp.Body)
		_ = resp.Body.Close()
		return resp.Trailer.Get("Grpc-Status")
	}
	return duplex{resp.Body, w}, end
}

type duplex struct {
	io.Reader
	io.Writer
}

func (r *rig) echoes(when string, streams ...io.ReadWriter) {
	r.tb.Helper()
	for i, s := range streams {
		got := make([]byte, 4)
		_, err := s.Write([]byte("ping"))
		if err == nil {
			_, err = io.ReadFull(s, got)
		}
		if err != nil || string(got) != "ping" {
			r.tb.Errorf("stream %d %s: %q, %v", i, when, got, err)
		}
	}
}
