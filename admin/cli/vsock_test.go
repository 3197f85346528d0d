package cli_test

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/mdlayher/vsock"

	"skep/admin/cli"
	"skep/net/link/vmtest"
)

func TestMain(m *testing.M) {
	// Under these names the test's program is the command line, for the far side of ssh.
	if name := filepath.Base(os.Args[0]); name == "skep" || name == "docker" {
		os.Exit(cli.Run(context.Background(), cli.Config{Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}, os.Args[1:])) //nolint:forbidigo // as main does
	}
	vmtest.Main(m, func(m *testing.M) { os.Exit(m.Run()) }) //nolint:forbidigo // the verdict is this process's
}

// TestVsock_ReachesAMachine runs in one, which reaches itself: few machines have guests.
func TestVsock_ReachesAMachine(t *testing.T) {
	if !vmtest.Inside() {
		vmtest.Run(t, vmtest.Machine{Tests: "^TestVsock_ReachesAMachine$", Modules: []string{"vsock_loopback"}})
		return
	}
	l, err := vsock.ListenContextID(vsock.Local, 2375, nil)
	if err != nil {
		t.Fatal(err)
	}
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", "1.51")
		_, port, _ := strings.Cut(r.RemoteAddr, ":")
		if n, err := strconv.Atoi(port); err != nil || n > 1023 {
			t.Errorf("root came from %s, as everybody may", r.RemoteAddr)
		}
		if strings.HasSuffix(r.URL.Path, "/configs") {
			_, _ = w.Write([]byte(`[{"ID": "c1", "Spec": {"Name": "motd"}}]`))
		}
	})}
	defer srv.Close()
	go srv.Serve(l) //nolint:errcheck // it ends with the test
	for _, host := range []string{"vsock://1", "vsock://1:2375"} {
		if r := run(t, cli.Config{}, "-H", host, "config", "ls", "-q"); r.code != 0 || r.out != "c1\n" {
			t.Errorf("%s: got %+v", host, r)
		}
	}
	if r := run(t, cli.Config{}, "-H", "vsock://1:9", "config", "ls"); r.code != 1 || !strings.Contains(r.stderr, "reach the virtual machine 1: ") {
		t.Errorf("got %+v", r)
	}
	left, err := os.ReadDir(os.TempDir())
	for _, e := range left {
		if strings.HasPrefix(e.Name(), "skep-vsock") {
			t.Errorf("%s was left: %v", e.Name(), err)
		}
	}
}

func TestVsock_RefusesWhatIsNoMachine(t *testing.T) {
	for host, want := range map[string]string{
		"vsock://web":  `host vsock://web: "web" is not a vsock context ID (CID) of a virtual machine; expected a number as in vsock://3:2375` + "\n",
		"vsock://3:x":  `host vsock://3:x: "x" is not a port; expected a number as in vsock://3:2375` + "\n",
		"vsock://:237": `host vsock://:237: "" is not a vsock context ID (CID) of a virtual machine; expected a number as in vsock://3:2375` + "\n",
	} {
		if r := run(t, cli.Config{}, "-H", host, "node", "ls"); r.code != 1 || r.stderr != want {
			t.Errorf("%s: got %+v", host, r)
		}
	}
}
