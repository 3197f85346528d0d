package swarmtest

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
)

func TestNotify_PostsATestAndKeepsItsSecrets(t *testing.T) {
	t.Parallel()
	n := nodetest.New(t, nodeBinary(t), "notify", nodetest.File)
	n.Start(t)
	posts := make(chan string, 16)
	server := serverAt(t, n, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		posts <- r.Header.Get("Authorization") + " " + string(body)
		if r.URL.Path != "/sesame" {
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = io.WriteString(w, "got "+r.URL.Path)
	}))
	server.Start()
	template := filepath.Join(t.TempDir(), "body.json")
	if err := os.WriteFile(template, []byte("\ufeff{\"content\": \"{{.Text}}\"}\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	skep := n.CLI(t, nodeBinary(t))
	skep.Run("notify", "add", server.URL+"/sesame", "--name", "ops", "--template", template, "--header", "Authorization=Bearer sesame")
	if out := skep.Run("notify", "test"); out != "ops: 200 OK: got /***\n" {
		t.Fatalf("test: %q", out)
	}
	if got := <-posts; !strings.HasPrefix(got, `Bearer sesame {"content": "Problem: this is a test`) {
		t.Errorf("the server got %q", got)
	}
	skep.Run("notify", "add", server.URL+"/sesame-gone")
	failure, err := skep.Try("notify", "test", "json")
	if err == nil || !strings.Contains(failure, server.URL+" responded with 404 Not Found") {
		t.Errorf("test of a wrong URL: %v %s", err, failure)
	}
	list := skep.Run("notify", "ls")
	if strings.Count(list, server.URL) != 2 {
		t.Errorf("ls: %s", list)
	}
	skep.Run("notify", "rm", "ops", "json")
	if all := failure + list + skep.Run("audit") + n.Log(); strings.Contains(all, "sesame") {
		t.Errorf("a secret is shown: %s", all)
	}
	if list = skep.Run("notify", "ls"); strings.Contains(list, server.URL) {
		t.Errorf("ls after rm: %s", list)
	}
	n.Stop(t)
}
