package admin

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"
)

// maxText limits each text from the client in a record, in bytes.
const maxText = 512

func clip(s string) string { return s[:min(len(s), maxText)] }

type recorderKey struct{}

// NameObject sets the object in the audit record of ctx's request, for objects
// that are not in the path. It must be called before the reply begins.
func NameObject(ctx context.Context, name string) {
	if rec, ok := ctx.Value(recorderKey{}).(*recorder); ok {
		rec.mu.Lock()
		defer rec.mu.Unlock()
		rec.line.Object = clip(name)
	}
}

// RecordCall writes a further audit record for ctx's request: a call of the protocol that its connection has become,
// or a step that must be on record beforehand. The call must not be carried out if that fails.
func RecordCall(ctx context.Context, call, object string) error {
	rec, ok := ctx.Value(recorderKey{}).(*recorder)
	if !ok {
		return nil
	}
	rec.mu.Lock()
	line := rec.line
	rec.mu.Unlock()
	line.Time, line.Pattern, line.Object = time.Now(), line.Pattern+" "+call, clip(object)
	line.Status = cmp.Or(line.Status, http.StatusAccepted)
	if err := rec.mux.audit.Append(line); err != nil {
		return fmt.Errorf("write audit record: %w", err)
	}
	return nil
}

// recorder writes the audit record when the status is known and before the client
// gets it, so that every acknowledged change is recorded.
type recorder struct {
	http.ResponseWriter
	mux *Mux

	mu sync.Mutex
	// Everything below is guarded by mu.
	line    Record
	settled bool
	err     error // of writing the record; the client gets it instead of the handler's reply
	body    hash.Hash
	read    bool // whether anything was written to body
}

// tee hashes a body while it is read.
type tee struct {
	io.ReadCloser
	rec *recorder
}

func (t tee) Read(p []byte) (int, error) {
	n, err := t.ReadCloser.Read(p)
	t.rec.mu.Lock()
	defer t.rec.mu.Unlock()
	t.rec.body.Write(p[:n])
	t.rec.read = t.rec.read || n > 0
	return n, err
}

func (m *Mux) record(w http.ResponseWriter, r *http.Request, caller Principal, params []string) *recorder {
	values := make([]string, len(params))
	for i, name := range params {
		values[i] = r.PathValue(name)
	}
	line := NewRecord(caller)
	line.Pattern, line.Object, line.Query = r.Pattern, clip(strings.Join(values, "/")), clip(r.URL.RawQuery)
	return &recorder{ResponseWriter: w, mux: m, body: sha256.New(), line: line}
}

// NewRecord begins the audit record of a change that caller is allowed to ask for.
func NewRecord(caller Principal) Record {
	return Record{
		Time: time.Now(), Request: rand.Text(), Decision: "allow",
		Principal: clip(caller.Name), Transport: caller.Transport, Detail: clip(caller.Detail), Role: caller.Role.String(),
	}
}

// settle records the status, once. If that fails, it replies with the error.
func (rec *recorder) settle(status int) error {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	if rec.settled {
		return rec.err
	}
	rec.settled = true
	rec.line.Status = status
	if rec.read {
		rec.line.Body = hex.EncodeToString(rec.body.Sum(nil))
	}
	if err := rec.mux.audit.Append(rec.line); err != nil {
		rec.err = fmt.Errorf("write audit record: %w", err)
		rec.mux.logger.Error("lost audit record", "pattern", rec.line.Pattern, "principal", rec.line.Principal, "err", err)
		refuse(rec.ResponseWriter, http.StatusInternalServerError, rec.err.Error())
	}
	return rec.err
}

// end settles a request whose handler wrote nothing or panicked.
func (rec *recorder) end() {
	if p := recover(); p != nil {
		_ = rec.settle(http.StatusInternalServerError)
		panic(p)
	}
	_ = rec.settle(http.StatusOK)
}

func (rec *recorder) WriteHeader(status int) {
	// Other informational replies are not the final one.
	if status < 200 && status != http.StatusSwitchingProtocols {
		rec.ResponseWriter.WriteHeader(status)
		return
	}
	if rec.settle(status) == nil {
		rec.ResponseWriter.WriteHeader(status)
	}
}

func (rec *recorder) Write(p []byte) (int, error) {
	if err := rec.settle(http.StatusOK); err != nil {
		return 0, err
	}
	return rec.ResponseWriter.Write(p)
}

// FlushError begins the reply, as [http.ResponseController] does.
func (rec *recorder) FlushError() error {
	if err := rec.settle(http.StatusOK); err != nil {
		return err
	}
	return http.NewResponseController(rec.ResponseWriter).Flush()
}

// Flush implements [http.Flusher].
func (rec *recorder) Flush() { _ = rec.FlushError() }

// Hijack records the request and hands the connection over to the handler.
func (rec *recorder) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	if err := rec.settle(http.StatusSwitchingProtocols); err != nil {
		return nil, nil, err
	}
	return http.NewResponseController(rec.ResponseWriter).Hijack()
}

// Unwrap lets [http.ResponseController] set deadlines.
func (rec *recorder) Unwrap() http.ResponseWriter { return rec.ResponseWriter }
