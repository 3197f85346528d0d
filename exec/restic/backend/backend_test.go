package backend

import (
	"context"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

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
		if err == nil || err.Error() != "write config on the backup target: the backup target did not respond within 30s" {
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
	target := backupspec.Target{Kind: backupspec.S3, Host: server.Listener.Addr().String(), Bucket: "bucket", AccessKey: "a", SecretKey: "b"}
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
	if _, err = b.List(t.Context(), "keys"); err == nil || !strings.Contains(err.Error(), "not an S3 object listing") {
		t.Errorf("from a server of another kind: %v", err)
	}
}

// flaky is away until a certain time.
type flaky struct {
	Backend
	until time.Time
}

func (f *flaky) Size(context.Context, string) (int64, error) {
	if time.Now().Before(f.until) {
		return 0, &outage{cause: errors.New("connection refused")}
	}
	return 1, nil
}

func TestRetrying_WaitsForMinutesOnlyForATargetThatHasWorked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := &flaky{}
		r := &retrying{inner: target}
		for _, step := range []struct {
			name     string
			away     time.Duration
			outlasts bool
		}{
			{name: "a wrong address", away: time.Minute},
			{name: "the first answer", outlasts: true},
			{name: "a restart of the server", away: 9 * time.Minute, outlasts: true},
			{name: "a long outage", away: time.Hour},
		} {
			target.until = time.Now().Add(step.away)
			if _, err := r.Size(t.Context(), "config"); (err == nil) != step.outlasts || err != nil && !errors.Is(err, ErrAway) {
				t.Errorf("%s: got %v", step.name, err)
			}
		}
	})
}

func TestS3_SendsTheTokenNamesTheBucketAsToldAndRepeatsABrokenBody(t *testing.T) {
	for lookup, want := range map[backupspec.BucketLookup]string{
		"":                   "s3.test/bucket/swarm/config token",
		backupspec.LookupDNS: "bucket.s3.test/swarm/config token",
	} {
		requests := make(chan string, 10)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			requests <- r.Host + r.URL.Path + " " + r.Header.Get("X-Amz-Security-Token")
			w.Header().Set("Content-Length", "4")
			_, _ = io.WriteString(w, "rows"[:min(2*len(requests), 4)])
		}))
		t.Cleanup(server.Close)
		b, err := openS3(backupspec.Target{
			Host: "s3.test", PlainHTTP: true, Bucket: "bucket", BucketLookup: lookup, AccessKey: "a", SecretKey: "b", SessionToken: "token",
		}, "swarm")
		if err != nil {
			t.Fatal(err)
		}
		transport := b.(bucket).transport
		transport.Proxy = nil
		transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
		}
		data, err := (&retrying{inner: b}).Load(t.Context(), "config", 0, 4)
		if err != nil || string(data) != "rows" || len(requests) != 2 {
			t.Fatalf("got %q, %v after %d requests", data, err, len(requests))
		}
		if got := <-requests; got != want {
			t.Errorf("the request was for %q, want %q", got, want)
		}
	}
}
