package containers_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"skep/exec/containers"
	"skep/exec/containers/netconf"
	"skep/exec/containers/record"
	"skep/exec/logline"
	"skep/store/object/fieldtest"
)

// field is a row of the tables that say what each field of a request does. set is added to
// a minimal request, and outcome checks its effect.
type field struct {
	path    string
	set     string // JSON
	becomes outcome
}

// outcome checks the effect of a field.
type outcome func(t *testing.T, w *world, e *containers.Engine, f field)

// Every field of a request has its effect or is rejected by name.
func TestFields(t *testing.T) {
	w := newWorld(t)
	w.standalone = &standalone{}
	e := w.engine(t)
	var paths []string
	for _, f := range slices.Concat(configFields(), hostFields(), resourceFields(), mountFields(t), endpointFields()) {
		paths = append(paths, f.path)
		t.Run(f.path, func(t *testing.T) {
			t.Parallel()
			fieldtest.Says(t, f.set, f.path)
			f.becomes(t, w, e, f)
		})
	}
	fieldtest.Decided(t, reflect.TypeFor[container.CreateRequest](), "exec/containers/fields…_test.go", paths)
}

// Defaults that clients send with every request cause neither an error nor a warning.
func TestFields_ThatNobodyChose(t *testing.T) {
	e := newWorld(t).engine(t)
	host := fieldtest.Nothing(reflect.TypeFor[container.HostConfig]()).(map[string]any)
	host["MaskedPaths"], host["ReadonlyPaths"] = nil, nil // an empty list is a choice
	empty, err := json.Marshal(map[string]any{"HostConfig": host})
	if err != nil {
		t.Fatal(err)
	}
	for name, set := range map[string]string{
		"nothing": string(empty),
		"the command line": `{"Hostname":"","Domainname":"","User":"","AttachStdout":true,"AttachStderr":true,"Env":null,"Volumes":{},"WorkingDir":"","OnBuild":null,"Labels":{},
			"HostConfig":{"LogConfig":{"Type":"","Config":{}},"NetworkMode":"default","PortBindings":{},"RestartPolicy":{"Name":"no","MaximumRetryCount":0},
			"VolumeDriver":"","VolumesFrom":null,"ConsoleSize":[0,0],"CgroupnsMode":"","Dns":[],"Cgroup":"","Links":null,"SecurityOpt":null,"Isolation":"",
			"CgroupParent":"","BlkioWeight":0,"BlkioWeightDevice":[],"BlkioDeviceReadBps":[],"CpuRealtimePeriod":0,"Devices":[],"DeviceRequests":null,
			"MemorySwappiness":-1,"OomKillDisable":false,"PidsLimit":0,"Ulimits":[],"CpuCount":0,"CpuPercent":0,"IOMaximumIOps":0,"MaskedPaths":null},
			"NetworkingConfig":{"EndpointsConfig":{"default":{"IPAMConfig":null,"Links":null,"Aliases":null,"MacAddress":"","DriverOpts":null,"GwPriority":0}}}}`,
		"defaults by their names": `{"StopSignal":"SIGTERM","HostConfig":{"NetworkMode":"bridge","Isolation":"default","Runtime":"runc","IpcMode":"private","CgroupnsMode":"private",
			"LogConfig":{"Type":"json-file","Config":null},"VolumeDriver":"local","ShmSize":67108864,"StorageOpt":{},"SecurityOpt":["label=disable","apparmor=unconfined"]},
			"NetworkingConfig":{"EndpointsConfig":{"bridge":{"IPAMConfig":{},"Links":[],"Aliases":[],"DriverOpts":{}}}}}`,
	} {
		t.Run(name, func(t *testing.T) {
			c, err := e.Create(t.Context(), "", field{set: set}.request(t, "exit", "0"))
			if err != nil || len(c.Warnings) > 0 {
				t.Fatalf("got %q, %v", c.Warnings, err)
			}
			h := inspect(t, e, c.ID).HostConfig // says what holds
			if h.Runtime != "runc" || h.ShmSize != 64<<20 || h.IpcMode != "private" || h.CgroupnsMode != "private" ||
				!slices.Contains(h.MaskedPaths, "/proc/kcore") || !slices.Contains(h.ReadonlyPaths, "/proc/sys") {
				t.Errorf("inspect says %+v", h)
			}
		})
	}
}

// Clients that replace a container send the result of inspect as the new request.
func TestFields_SentBack(t *testing.T) {
	w := newWorld(t)
	w.standalone = &standalone{}
	e := w.engine(t)
	for _, mode := range []container.NetworkMode{"bridge", "host", "none", "front"} {
		r := request("deaf")
		r.HostConfig.NetworkMode = mode
		id := create(t, e, r)
		start(t, e, id)
		old := inspect(t, e, id)
		if err := e.Remove(t.Context(), id, true, true); err != nil {
			t.Fatal(err)
		}
		sent, err := json.Marshal(container.CreateRequest{
			Config: old.Config, HostConfig: old.HostConfig, NetworkingConfig: &network.NetworkingConfig{EndpointsConfig: old.NetworkSettings.Networks},
		})
		if err != nil {
			t.Fatal(err)
		}
		start(t, e, create(t, e, field{set: string(sent)}.request(t)))
	}
}

func (f field) request(t *testing.T, script ...string) container.CreateRequest {
	t.Helper()
	r := request(script...)
	if err := json.Unmarshal([]byte(f.set), &r); err != nil {
		t.Fatal(err)
	}
	return r
}

// sees runs a script of testbox and checks its output: it must contain each part. A part that
// begins with = is the whole output, and one that begins with ! must not be in it.
func sees(script string, parts ...string) outcome {
	return func(t *testing.T, _ *world, e *containers.Engine, f field) {
		t.Helper()
		r := f.request(t, strings.Fields(script)...)
		id := create(t, e, r)
		start(t, e, id)
		wait(t, e, id)
		out, errs := output(t, e, id, logline.Query{Stdout: true, Stderr: true, Tail: -1})
		for _, part := range parts {
			whole, is := strings.CutPrefix(part, "=")
			not, no := strings.CutPrefix(part, "!")
			if is && out != whole || no && strings.Contains(out, not) || !is && !no && !strings.Contains(out, part) {
				t.Errorf("container saw %q, %q; want %q", out, errs, part)
			}
		}
	}
}

// unless is for fields that not every kernel supports: else there must be a warning.
func unless(warning string, becomes outcome) outcome {
	return func(t *testing.T, w *world, e *containers.Engine, f field) {
		t.Helper()
		c, err := e.Create(t.Context(), "", f.request(t, "exit", "0"))
		if err != nil || len(c.Warnings) == 0 {
			becomes(t, w, e, f)
			return
		}
		if !strings.Contains(c.Warnings[0], warning) {
			t.Errorf("warned of %q, want %q", c.Warnings, warning)
		}
		start(t, e, c.ID)
		wait(t, e, c.ID)
	}
}

// asks looks at what the container's networks are asked for.
func asks(parts ...string) outcome {
	return func(t *testing.T, w *world, e *containers.Engine, f field) {
		t.Helper()
		id := create(t, e, f.request(t, "deaf"))
		start(t, e, id)
		at, _ := w.nets.Attachment(id)
		w.standalone.mu.Lock()
		asked := slices.DeleteFunc(slices.Clone(w.standalone.asked), func(r netconf.AttachmentRequest) bool { return r.ContainerID != id })
		w.standalone.mu.Unlock()
		got, err := json.Marshal([]any{at.Endpoint, asked})
		if err != nil {
			t.Fatal(err)
		}
		for _, part := range parts {
			if !strings.Contains(string(got), part) {
				t.Errorf("networks were asked for %s; want %s", got, part)
			}
		}
		if err := e.Remove(t.Context(), id, true, true); err != nil {
			t.Error(err)
		}
	}
}

// checked waits until the container's health was looked at twice.
func checked(want container.HealthStatus) outcome {
	return func(t *testing.T, _ *world, e *containers.Engine, f field) {
		t.Helper()
		id := create(t, e, f.request(t, "deaf"))
		start(t, e, id)
		eventually(t, string(want), func() bool {
			h := inspect(t, e, id).State.Health
			return h != nil && len(h.Log) > 1 && h.Status == want
		})
		if err := e.Remove(t.Context(), id, true, true); err != nil {
			t.Error(err)
		}
	}
}

// stopped stops a container that ignores SIGTERM, and wants it to end soon and so.
func stopped(code int) outcome {
	return func(t *testing.T, w *world, e *containers.Engine, f field) {
		t.Helper()
		id := create(t, e, f.request(t, "deaf"))
		start(t, e, id)
		eventually(t, "output", func() bool {
			out, _ := output(t, e, id, logline.Query{Stdout: true, Tail: -1})
			return out == "deaf\n"
		})
		if err := e.Stop(t.Context(), id, "", nil); err != nil {
			t.Error(err)
		}
		if got := inspect(t, e, id).State.ExitCode; got != code {
			t.Errorf("ended with %d, want %d", got, code)
		}
		// Only the time between the signals counts: on a busy machine, the exit and the cleanup can take long.
		w.mu.Lock()
		defer w.mu.Unlock()
		var signals []int64
		for _, m := range w.events {
			if m.Actor.ID == id && m.Action == "kill" {
				signals = append(signals, m.TimeNano)
			}
		}
		if len(signals) == 0 || signals[0] == 0 || time.Duration(signals[len(signals)-1]-signals[0]) >= record.DefaultGrace {
			t.Errorf("signals at %v, want no wait for the default grace period", signals)
		}
	}
}

// refused wants an error that says the text.
func refused(text string) outcome {
	return func(t *testing.T, _ *world, e *containers.Engine, f field) {
		t.Helper()
		if c, err := e.Create(t.Context(), "", f.request(t, "exit", "0")); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("got %s, %v; want an error that says %q", c.ID, err, text)
		}
	}
}

// warned wants a container, and a warning that says the text.
func warned(text string) outcome {
	return func(t *testing.T, _ *world, e *containers.Engine, f field) {
		t.Helper()
		if c, err := e.Create(t.Context(), "", f.request(t, "exit", "0")); err != nil || len(c.Warnings) != 1 || !strings.Contains(c.Warnings[0], text) {
			t.Errorf("got %q, %v; want a warning that says %q", c.Warnings, err, text)
		}
	}
}

// told is for fields that only clients use: inspect must return them. The text is the reason,
// for readers of the table.
func told(string) outcome {
	return func(t *testing.T, _ *world, e *containers.Engine, f field) {
		t.Helper()
		in := inspect(t, e, create(t, e, f.request(t, "exit", "0")))
		got, err := json.Marshal(container.CreateRequest{Config: in.Config, HostConfig: in.HostConfig})
		if err != nil {
			t.Fatal(err)
		}
		want := fieldtest.Values(t, []byte(f.set), f.path)
		if got := fieldtest.Values(t, got, f.path); !reflect.DeepEqual(got, want) {
			t.Errorf("inspect says %v, want %v", got, want)
		}
	}
}

// state is for fields of an endpoint that only the node sets. Clients send them back, and they
// are ignored.
func state() outcome {
	return func(t *testing.T, _ *world, e *containers.Engine, f field) {
		t.Helper()
		create(t, e, f.request(t, "exit", "0"))
	}
}

// shownBy names another test of this package that covers the field.
func shownBy(test string) outcome {
	return func(t *testing.T, _ *world, _ *containers.Engine, f field) {
		t.Helper()
		files, err := filepath.Glob("*_test.go")
		if err != nil {
			t.Fatal(err)
		}
		name := f.path[strings.LastIndexAny(f.path, ".]")+1:]
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if _, body, ok := strings.Cut(string(text), "func "+test+"(t *testing.T) {"); ok {
				if body, _, _ = strings.Cut(body, "\n}\n"); !strings.Contains(body, name) {
					t.Errorf("%s says nothing of %s", test, name)
				}
				return
			}
		}
		t.Errorf("there is no %s", test)
	}
}
