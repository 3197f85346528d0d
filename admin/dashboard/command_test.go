package dashboard_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

func TestCommand_HasTheConnectionAndRoleOfTheCommandLine(t *testing.T) {
	t.Parallel()
	needs.Root(t)
	binary := nodetest.Binary(t)
	file, _, _ := strings.Cut(nodetest.File, "admin:")
	n := nodetest.New(t, binary, "dashboard", file)
	skep := n.CLI(t, binary)
	section := string(skep.Pipe(nil, "credentials", "bobs", "--host", "127.0.0.1", "--user", "bob", "--role", "viewer"))
	// Without vsock, whose ports all namespaces share.
	n.WriteFile(t, file+regexp.MustCompile(`listen: .*`).ReplaceAllString(section, `listen: ["unix://{{dir}}/skep.sock", "tcp://127.0.0.1:2376"]`))
	n.Start(t)
	defer n.Stop(t)
	// This ssh runs its last argument here, where the only other program is skep. Package cli tests a real one.
	path := t.TempDir()
	ssh := []byte("#!/bin/sh\nfor last; do :; done\nexec /bin/sh -c \"$last\"\n")
	if err := errors.Join(os.WriteFile(filepath.Join(path, "ssh"), ssh, 0o700), os.Symlink(binary, filepath.Join(path, "skep"))); err != nil {
		t.Fatal(err)
	}
	for flag, want := range map[string]string{"--context=bobs": `"Role":"viewer".*"User":"bob"`, "--host=ssh://127.0.0.1": `"Role":"admin"`} {
		t.Run(flag, func(t *testing.T) {
			cmd := skep.Command(flag, "dashboard")
			cmd.Env, cmd.Stderr = append(cmd.Env, "PATH="+path), t.Output()
			out := bufio.NewReader(must(cmd.StdoutPipe()))
			if err := n.Do(cmd.Start); err != nil {
				t.Fatal(err)
			}
			url, _ := out.ReadString('\n')
			if got := firstEvent(t, n.Client(), strings.TrimSpace(url)); !regexp.MustCompile(want).MatchString(got) {
				t.Errorf("no %s in %s", want, got)
			}
			if err := errors.Join(cmd.Process.Signal(os.Interrupt), cmd.Wait()); err != nil {
				t.Errorf("after ctrl-C: %v", err)
			}
		})
	}
}

// firstEvent opens a session as the page does, and reads the overview.
func firstEvent(t *testing.T, client *http.Client, url string) string {
	t.Helper()
	root, query, _ := strings.Cut(url, "?")
	var session struct{ Key string }
	firstLine := func(method, path string) []byte {
		req := must(http.NewRequest(method, root+path, nil))
		req.Header.Set("Skep-Session", session.Key)
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		return must(bufio.NewReader(resp.Body).ReadBytes('\n'))
	}
	if err := json.Unmarshal(firstLine("POST", "dashboard/session?"+query), &session); err != nil {
		t.Fatal(err)
	}
	return string(firstLine("GET", "skep/overview"))
}
