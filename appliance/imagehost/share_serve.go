package imagehost

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/opencontainers/go-digest"

	"skep/appliance/wire/control"
)

// SharePattern is the pattern for the handler of blobs.
const SharePattern = "GET /blobs/{digest}"

// holderHeader names the node that a blob comes from.
const holderHeader = "Skep-Holder"

// writeTimeout is how long the client may take to receive a piece of a blob.
const writeTimeout = 20 * time.Second

// Local reads the node's own blobs.
type Local interface {
	// Blob opens a blob of an image that the node has completely. The error for any other
	// blob is of the kind not found.
	Blob(ctx context.Context, d digest.Digest) (*os.File, error)
}

// ShareHandler returns the handler that serves a node's own blobs at [SharePattern]. It supports
// ranges.
func ShareHandler(node func() string, local Local) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := serveOwn(w, r, node(), local); err != nil {
			control.Refuse(w, err)
		}
	})
}

// serveOwn serves a blob of this node. It returns an error only if it has not sent anything.
func serveOwn(w http.ResponseWriter, r *http.Request, node string, local Local) error {
	f, err := local.Blob(r.Context(), digest.Digest(r.PathValue("digest")))
	if err != nil {
		return err
	}
	defer f.Close()
	w.Header().Set(holderHeader, node)
	w.Header().Set("Content-Type", "application/octet-stream")
	p := newPatient(w)
	defer p.done()
	http.ServeContent(p, r, "", time.Time{}, f)
	return nil
}

// patient is a response with a timeout for each piece, and none for the whole.
type patient struct {
	http.ResponseWriter
	control *http.ResponseController
}

func newPatient(w http.ResponseWriter) *patient {
	return &patient{ResponseWriter: w, control: http.NewResponseController(w)}
}

func (p *patient) Write(b []byte) (int, error) {
	if err := p.control.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	return p.ResponseWriter.Write(b)
}

// done removes the timeout from the connection before its next request.
func (p *patient) done() { _ = p.control.SetWriteDeadline(time.Time{}) }

// copyBlob copies in large pieces, for few system calls and frames.
func copyBlob(w io.Writer, r io.Reader) error {
	// The structs hide ReadFrom and WriteTo, which would copy in other pieces.
	_, err := io.CopyBuffer(struct{ io.Writer }{w}, struct{ io.Reader }{r}, make([]byte, 256<<10))
	return err
}
