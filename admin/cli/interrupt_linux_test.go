package cli_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"

	"skep/admin/cli"
)

func TestRun_AnInterruptedWaitDoesNotSucceed(t *testing.T) {
	terminate := sync.OnceFunc(func() { _ = syscall.Kill(os.Getpid(), syscall.SIGTERM) })
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", "1.51")
		_, _ = io.WriteString(w, `{"Name": "pg", "HomeUp": true, "Backup": {"Asked": 1}}`) // the backup never ends
		if strings.HasSuffix(r.URL.Path, "/volumes/pg") {
			_ = http.NewResponseController(w).Flush()
			terminate()
		}
	}))
	defer server.Close()
	t.Setenv("DOCKER_HOST", "tcp://"+server.Listener.Addr().String())
	if got := run(t, cli.Config{}, "volume", "backup", "pg"); got.code != 128+int(syscall.SIGTERM) {
		t.Errorf("got %+v, want the exit code for SIGTERM", got)
	}
}
