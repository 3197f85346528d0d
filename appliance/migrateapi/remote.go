package migrateapi

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"github.com/moby/moby/api/pkg/stdcopy"

	"skep/admin/api"
)

// duplex is a connection that is made of its two directions.
type duplex struct {
	io.Reader
	io.Writer
}

// frames writes one stream of a reply in the format of a container's output.
type frames struct {
	w      http.ResponseWriter
	stream stdcopy.StdType
}

func (f frames) Write(p []byte) (int, error) {
	head := binary.BigEndian.AppendUint32([]byte{byte(f.stream), 0, 0, 0}, uint32(len(p)))
	if _, err := f.w.Write(head); err != nil {
		return 0, err
	}
	if _, err := f.w.Write(p); err != nil {
		return 0, err
	}
	return len(p), http.NewResponseController(f.w).Flush()
}

// serveCopy makes a copy from or to another machine. Its input is the body of a second request,
// because a manager does not pass on both directions of one at the same time.
func (a *API) serveCopy(w http.ResponseWriter, r *http.Request) error {
	step, err := api.Decode[api.MigrateStep](r)
	if err != nil {
		return err
	}
	name := r.URL.Query().Get("feed")
	in, feed := io.Pipe()
	defer func() { _ = in.Close() }()
	if _, taken := a.feeds.LoadOrStore(name, feed); taken {
		return errors.New("another volume copy is already using that feed name")
	}
	defer a.feeds.Delete(name)
	if err = begin(w, "application/octet-stream"); err != nil {
		return err
	}
	// The copy may still write after it has returned, and a ResponseWriter must not be used once its handler
	// has ended. So it writes to a pipe, which only this goroutine copies to the reply.
	output, out := io.Pipe()
	done := make(chan api.MigrateResult)
	go func() {
		result, err := a.do(r.Context(), step, duplex{in, out})
		_ = out.Close()
		done <- withError(result, err)
	}()
	_, err = io.Copy(frames{w, stdcopy.Stdout}, output)
	_ = output.Close()
	return errors.Join(err, json.NewEncoder(frames{w, stdcopy.Stderr}).Encode(<-done))
}

// serveFeed passes a request's body to the copy that has the same feed name. It discards what the copy no
// longer reads, without an error: the reply of that copy says why.
func (a *API) serveFeed(_ http.ResponseWriter, r *http.Request) error {
	found, _ := a.feeds.Load(r.URL.Query().Get("feed"))
	if feed, ok := found.(*io.PipeWriter); ok {
		_, err := io.Copy(feed, r.Body)
		_ = feed.CloseWithError(err)
	}
	_, err := io.Copy(io.Discard, r.Body)
	return err
}

func withError(result api.MigrateResult, err error) api.MigrateResult {
	if err != nil {
		result.Error = err.Error()
	}
	return result
}
