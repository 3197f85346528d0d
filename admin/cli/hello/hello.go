// Package hello is a small server that replies with the addresses of a request: a
// demo of a service, and a test of load balancing.
//
// On TCP it serves HTTP. The reply to any path is plain text, with a "key: value" in
// each line: hostname, client, server, path, then the request's headers by name.
// /slow?ms=N delays the reply, and /exit?code=N stops the server. Anything else on
// TCP is echoed, and so is everything on UDP at the same port.
package hello

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"skep/store/pace"
)

// maxSlow limits the delay of /slow.
const maxSlow = time.Minute

// grace is how long running requests may continue after the shutdown began.
// Containers have ten seconds to stop.
const grace = 8 * time.Second

// Config holds the server's settings.
type Config struct {
	// Listen is the address for both TCP and UDP; port 0 chooses one for both.
	Listen string
	// Out gets a line for each request.
	Out io.Writer
	// Ready is called with the address when both sockets are open. It may be nil.
	Ready func(addr string)
}

// ExitError is returned if a request ended the server with this code.
type ExitError struct{ Code int }

func (e *ExitError) Error() string { return "asked to exit with code " + strconv.Itoa(e.Code) }

// Run serves until ctx ends. Then it completes open requests and closes idle
// connections. If a request ends the server, the error is an [ExitError].
func Run(ctx context.Context, c Config) error { return run(ctx, c, keepAliveTimeout, grace) }

func run(ctx context.Context, c Config, keepAlive, grace time.Duration) error {
	tcp, udp, err := listen(ctx, c.Listen)
	if err != nil {
		return fmt.Errorf("listen on %s: %w", c.Listen, err)
	}
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	_, _ = fmt.Fprintf(c.Out, "listening on %s\n", tcp.Addr())
	if c.Ready != nil {
		c.Ready(tcp.Addr().String())
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	h := &server{host: host, out: c.Out, ending: ctx.Done(), end: end}
	open := newClientConns()
	web := &http.Server{Handler: h.routes(), ReadHeaderTimeout: 10 * time.Second, ConnState: open.count}
	split := newSplitter(tcp, open)
	echoing, stopEchoing := context.WithCancel(context.WithoutCancel(ctx))
	defer stopEchoing()

	g := new(errgroup.Group)
	g.Go(func() error { return failed(split.run(echoing), end) })
	g.Go(func() error { return failed(web.Serve(split), end) })
	g.Go(func() error { return failed(echoPackets(udp), end) })
	g.Go(func() error {
		<-ctx.Done()
		open.wait(keepAlive)
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), grace)
		defer cancel()
		err := web.Shutdown(last) // closes split, and tcp with it
		stopEchoing()
		split.conns.Wait()
		return errors.Join(ignoreLate(err), udp.Close())
	})
	if err := g.Wait(); err != nil {
		return err
	}
	if exit, ok := errors.AsType[*ExitError](context.Cause(ctx)); ok {
		return exit
	}
	return nil
}

// failed ends the other parts of the server if one fails.
func failed(err error, end context.CancelCauseFunc) error {
	if errors.Is(err, net.ErrClosed) || errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	end(err)
	return err
}

func ignoreLate(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return nil
	}
	return err
}

// listen opens the same port for TCP and UDP.
func listen(ctx context.Context, addr string) (net.Listener, net.PacketConn, error) {
	var lc net.ListenConfig
	var err error
	// A port that is free for TCP may be in use for UDP.
	for range 10 {
		var tcp net.Listener
		if tcp, err = lc.Listen(ctx, "tcp", addr); err != nil {
			return nil, nil, err
		}
		var udp net.PacketConn
		if udp, err = lc.ListenPacket(ctx, "udp", tcp.Addr().String()); err == nil {
			return tcp, udp, nil
		}
		_ = tcp.Close()
	}
	return nil, nil, err
}

func echoPackets(c net.PacketConn) error {
	buf := make([]byte, 64<<10)
	for {
		n, from, err := c.ReadFrom(buf)
		if err != nil {
			return err
		}
		_, _ = c.WriteTo(buf[:n], from) // UDP packets may get lost
	}
}

type server struct {
	host   string
	out    io.Writer
	ending <-chan struct{} // closed when the shutdown begins
	end    context.CancelCauseFunc
}

func (s *server) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/", s.page)
	mux.HandleFunc("/slow", s.slow)
	mux.HandleFunc("/exit", s.exit)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// One write, so that the lines of several requests do not mix.
		_, _ = io.WriteString(s.out, r.Method+" "+r.URL.Path+" from "+r.RemoteAddr+"\n")
		select {
		case <-s.ending:
			w.Header().Set("Connection", "close")
		default:
		}
		mux.ServeHTTP(w, r)
	})
}

func (s *server) page(w http.ResponseWriter, r *http.Request) {
	var b bytes.Buffer
	fmt.Fprintf(&b, "hostname: %s\nclient: %s\nserver: %s\npath: %s\n",
		s.host, r.RemoteAddr, r.Context().Value(http.LocalAddrContextKey), r.URL.RequestURI())
	var lines []string
	for name, values := range r.Header {
		for _, v := range values {
			lines = append(lines, name+": "+v)
		}
	}
	lines = append(lines, "Host: "+r.Host)
	slices.Sort(lines)
	b.WriteString(strings.Join(lines, "\n") + "\n")
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = w.Write(b.Bytes())
}

func (s *server) slow(w http.ResponseWriter, r *http.Request) {
	ms, err := strconv.ParseUint(r.FormValue("ms"), 10, 32)
	if err != nil {
		http.Error(w, "want ?ms=N", http.StatusBadRequest)
		return
	}
	delay := min(time.Duration(ms)*time.Millisecond, maxSlow)
	if pace.Pause(r.Context(), delay) == nil {
		s.page(w, r)
	}
}

func (s *server) exit(w http.ResponseWriter, r *http.Request) {
	code, err := strconv.ParseUint(r.FormValue("code"), 10, 8)
	if err != nil {
		http.Error(w, "want ?code=N, from 0 to 255", http.StatusBadRequest)
		return
	}
	w.Header().Set("Connection", "close")
	s.page(w, r)
	s.end(&ExitError{Code: int(code)})
}
