package stackcmd

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"skep/admin/api"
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
