package backend

import (
	"context"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"skep/store/backupspec"
)

type hanging struct {
	Backend
	release chan struct{}
}

func (h hanging) Save(context.Context, string, []byte) error {
	<-h.release
	return nil
}

func TestTimed_GivesUpOnATargetThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := hanging{release: make(chan struct{})}
		defer close(h.release)
		err := timed{h}.Save(t.Context(), "config", nil)
		if err == nil || err.Error() != "write config on the target: the target did not answer within 30s" {
			t.Error(err)
		}
	})
}

func TestS3_TrustsTheGivenAuthorityRetriesAndLearnsTheRegion(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case requests.Add(1) == 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		case !strings.Contains(r.Header.Get("Authorization"), "/north/s3/"):
			w.WriteHeader(http.StatusBadRequest)
			_, _ = io.WriteString(w, "<Error><Code>AuthorizationHeaderMalformed</Code><Region>north</Region></Error>")
		default:
			_, _ = io.WriteString(w, "<html>a web page</html>")
		}
	}))
	defer server.Close()
	target := backupspec.Target{Kind: backupspec.S3, Host: server.Listener.Addr().String(), Bucket: "b"}
	save := func() (Backend, error) {
		b, err := Open(t.Context(), target, "swarm")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = b.Close() })
		return b, b.Save(t.Context(), "config", []byte("x"))
	}
	if _, err := save(); err == nil || !strings.Contains(err.Error(), "SKEP_CA_CERT") {
		t.Errorf("without the authority: %v", err)
	}
	target.CACert = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	b, err := save()
	if err != nil || requests.Load() != 3 {
		t.Errorf("got %v after %d requests", err, requests.Load())
	}
	if _, err = b.List(t.Context(), "keys"); err == nil || !strings.Contains(err.Error(), "not a listing of S3") {
		t.Errorf("from a server of another kind: %v", err)
	}
}
