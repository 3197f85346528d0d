package stackcmd

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/flags"

	"skep/admin/api"
	"skep/store/object"
)

func TestRollback_LooksUpAllImagesOnlyToListTheChoices(t *testing.T) {
	for previous, lists := range map[uint64]bool{0: true, 1: false} {
		var lookedUp atomic.Bool
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				http.Error(w, "refused", http.StatusConflict)
				return
			}
			if r.URL.Query().Has("images") {
				lookedUp.Store(true)
			}
			_ = json.NewEncoder(w).Encode(api.History{Releases: []api.Release{{Number: 1}, {Number: 2}}, Previous: previous})
		}))
		t.Cleanup(srv.Close)
		t.Setenv("DOCKER_HOST", "tcp://"+srv.Listener.Addr().String())
		out, _, err := run(t, true, "rollback", "app")
		if err == nil || lookedUp.Load() != lists || strings.Contains(out, "RELEASE") != lists {
			t.Errorf("previous release %d: looked up %v, printed %q, %v", previous, lookedUp.Load(), out, err)
		}
	}
}

func TestFollow_ReportsARollbackThatBeganBeforeItSawTheFailure(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(api.History{Previous: 1, Releases: []api.Release{
			{Number: 3, Outcome: object.Failed, Error: "it crashes"},
			{Number: 4, Outcome: object.Succeeded, Origin: 2},
		}})
	}))
	defer srv.Close()
	t.Setenv("DOCKER_HOST", "tcp://"+srv.Listener.Addr().String())
	docker, err := command.NewDockerCli(command.WithCombinedStreams(io.Discard))
	if err != nil {
		t.Fatal(err)
	}
	if err = docker.Initialize(&flags.ClientOptions{ConfigDir: t.TempDir()}); err != nil {
		t.Fatal(err)
	}
	f := &follower{docker: docker, stack: "app", warn: func(...string) {}}
	if err = f.follow(t.Context(), api.ReleaseReply{Number: 3}); err == nil || !strings.Contains(err.Error(), "and is rolled back") {
		t.Errorf("got %v", err)
	}
}
