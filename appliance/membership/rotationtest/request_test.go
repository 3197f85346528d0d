package rotationtest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// request is one run of curl.
type request struct {
	method, path, body string
	// loss says how the fault lostResponse applies.
	loss loss
}

type loss int

const (
	neverLost loss = iota
	// lostVisibly means that the connection shows the loss to the handler.
	lostVisibly
	// lostSilently means that the handler may also believe that it has responded.
	lostSilently
)

// statusError is a response other than 2xx.
type statusError struct {
	status int
	body   string
}

func (e *statusError) Error() string { return fmt.Sprint(e.status, " ", strings.TrimSpace(e.body)) }

func hasStatus(err error, status int) bool {
	e, ok := errors.AsType[*statusError](err)
	return ok && e.status == status
}

var errLost = errors.New("the response was lost")

// curl sends a request to a node, and decodes the response into reply, which may be nil. Partitions between the nodes
// do not affect it.
func (m *machine) curl(req request, timeout time.Duration, reply any) error {
	body, err := m.exchange(req, timeout)
	if err != nil {
		m.w.logf("user: %s %s on %s: %v", req.method, req.path, m.name, err)
		return err
	}
	m.w.logf("user: %s %s on %s: ok", req.method, req.path, m.name)
	if reply == nil {
		return nil
	}
	return json.Unmarshal(body, reply)
}

func (m *machine) exchange(req request, timeout time.Duration) ([]byte, error) {
	time.Sleep(latency())
	r, a := m.accept(req)
	if r == nil {
		return nil, syscall.ECONNREFUSED
	}
	if r.lost && rand.N(3) == 0 { // curl is interrupted, so the handler finds its context cancelled
		timeout = rand.N(20 * time.Millisecond)
	}
	ctx, hangUp := context.WithCancel(a.ctx)
	// The node notices a moment later that curl has exited.
	defer func() { time.AfterFunc(latency(), hangUp) }()
	go func() {
		defer r.p.requests.Done()
		defer r.recoverAbort()
		sent := httptest.NewRequestWithContext(ctx, req.method, req.path, strings.NewReader(req.body))
		if strings.HasPrefix(req.body, "{") {
			sent.Header.Set("Content-Type", "application/json")
		}
		a.handler.ServeHTTP(r, sent)
		_ = r.send(true) // nobody is left to handle the error
	}()
	select {
	case err := <-r.outcome:
		if err == nil && r.status >= http.StatusMultipleChoices {
			err = &statusError{r.status, string(r.received)}
		}
		return r.received, err
	case <-r.p.killed:
		if len(r.outcome) > 0 && <-r.outcome == nil && r.status == http.StatusOK {
			return r.received, nil
		}
		return nil, syscall.ECONNRESET
	case <-time.After(timeout):
		hangUp()
		return nil, context.DeadlineExceeded
	}
}

// accept returns nil if the node serves no API.
func (m *machine) accept(req request) (*response, *api) {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	if req.loss != neverLost {
		m.w.stepLocked(m, "receives the user's request")
	}
	p := m.process
	if p == nil || p.api == nil {
		return nil, nil
	}
	p.requests.Add(1)
	lost := req.loss != neverLost && m.w.losesResponseLocked()
	return &response{p: p, loss: req.loss, lost: lost, header: http.Header{}, outcome: make(chan error, 1)}, p.api
}

// response is the handler's side of a request. As with a real server, written bytes stay in a buffer until the handler
// flushes or returns. curl succeeds once it has the whole response, which without a Content-Length is only when the
// handler has returned.
type response struct {
	p      *process
	loss   loss
	lost   bool
	header http.Header
	buffer bytes.Buffer
	// broken is the error of all further flushes.
	broken error
	// finished is set when the outcome has been sent. From then on, curl owns status and received.
	finished bool
	status   int
	received []byte
	outcome  chan error
}

func (r *response) Header() http.Header { return r.header }

func (r *response) WriteHeader(status int) {
	if r.status != 0 {
		return
	}
	r.status = status
	if r.loss == neverLost {
		return
	}
	r.p.w.locked(func() { r.p.w.stepLocked(r.p.machine, "responds to the user") })
	if !r.lost {
		return
	}
	if r.loss == lostVisibly || rand.N(2) == 0 {
		r.broken = syscall.EPIPE
	}
	r.finish(errLost)
}

func (r *response) Write(b []byte) (int, error) {
	r.WriteHeader(http.StatusOK)
	return r.buffer.Write(b)
}

// FlushError is for [http.ResponseController].
func (r *response) FlushError() error { return r.send(false) }

func (r *response) send(isLast bool) error {
	r.WriteHeader(http.StatusOK)
	r.p.w.mu.Lock()
	defer r.p.w.mu.Unlock()
	if r.p.dead {
		return syscall.EPIPE
	}
	isComplete := isLast || r.header.Get("Content-Length") == strconv.Itoa(r.buffer.Len())
	if isComplete && !r.finished {
		r.received = bytes.Clone(r.buffer.Bytes())
		r.finish(nil)
	}
	return r.broken
}

// recoverAbort resets the connection if the handler has aborted its response, as a server does.
func (r *response) recoverAbort() {
	v := recover()
	if err, _ := v.(error); v != nil && !errors.Is(err, http.ErrAbortHandler) {
		panic(v)
	}
	if v != nil && !r.finished {
		r.finish(syscall.ECONNRESET)
	}
}

func (r *response) finish(err error) {
	r.finished = true
	r.outcome <- err
}
