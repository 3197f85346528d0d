package containers_test

import (
	"encoding/json"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"

	"skep/exec/containers"
	"skep/exec/stdio"
	"skep/store/object/fieldtest"
)

// What is asked of a process that is executed in a container, it has.
func TestFields_Exec(t *testing.T) {
	e := newWorld(t).engine(t)
	id := create(t, e, request("deaf"))
	start(t, e, id)
	const attach = `"AttachStdout":true,`
	var paths []string
	for _, f := range []struct{ path, set, out string }{
		{"AttachStderr", `{"AttachStderr":true,"Cmd":["/testbox","err","x"]}`, "x\n"},
		{"AttachStdin", `{"AttachStdin":true,` + attach + `"Cmd":["/testbox","cat"]}`, "typed"},
		{"AttachStdout", `{` + attach + `"Cmd":["/testbox","out","x"]}`, "x\n"},
		{"Cmd", `{` + attach + `"Cmd":["/testbox","out","x"]}`, "x\n"},
		{"ConsoleSize", `{` + attach + `"Tty":true,"ConsoleSize":[43,132],"Cmd":["/testbox","size"]}`, "size 43 132 true"},
		{"DetachKeys", `{"DetachKeys":"ctrl-x","Cmd":["/testbox"]}`, ""}, // for who reads the keys: the API;
		{"Env", `{` + attach + `"Env":["A=b"],"Cmd":["/testbox","env"]}`, "A=b\n"},
		{"Privileged", `{` + attach + `"Privileged":true,"Cmd":["/testbox","read","/proc/self/status"]}`, allCapabilities(t)},
		{"Tty", `{` + attach + `"Tty":true,"Cmd":["/testbox","size"]}`, "true"},
		{"User", `{` + attach + `"User":"7","Cmd":["/testbox","id"]}`, "7 0 "},
		{"WorkingDir", `{` + attach + `"WorkingDir":"/data","Cmd":["/testbox","cwd"]}`, "/data\n"},
	} {
		paths = append(paths, f.path)
		t.Run(f.path, func(t *testing.T) {
			fieldtest.Says(t, f.set, f.path)
			var req container.ExecCreateRequest
			if err := json.Unmarshal([]byte(f.set), &req); err != nil {
				t.Fatal(err)
			}
			if f.path == "DetachKeys" {
				keeps(t, e, id, req)
				return
			}
			var out screen
			if _, err := execute(t, e, id, req, stdio.Streams{Stdin: strings.NewReader("typed"), Stdout: &out, Stderr: &out}); err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(out.String(), f.out) {
				t.Errorf("process wrote %q, want %q", out.String(), f.out)
			}
		})
	}
	fieldtest.Decided(t, reflect.TypeFor[container.ExecCreateRequest](), "exec/containers/fieldsexec_test.go", paths)
}

// keeps wants the keys by which a client leaves to be told to who listens for them.
func keeps(t *testing.T, e *containers.Engine, id string, req container.ExecCreateRequest) {
	t.Helper()
	x, err := e.CreateExec(t.Context(), id, req)
	if err != nil {
		t.Fatal(err)
	}
	if i, err := e.InspectExec(t.Context(), x); err != nil || string(i.DetachKeys) != req.DetachKeys {
		t.Errorf("got %+v, %v", i, err)
	}
}

// allCapabilities is how the kernel shows those of this process.
func allCapabilities(t *testing.T) string {
	t.Helper()
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	_, caps, _ := strings.Cut(string(status), "CapEff:")
	caps, _, _ = strings.Cut(caps, "\n")
	return "CapEff:" + caps
}
