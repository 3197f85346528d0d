package nodefile_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"skep/admin/api"
	"skep/admin/config"
	"skep/appliance/nodefile"
)

const (
	first = "# the first\nlog: {level: warn}\n"
	// atOnce needs no restart after first, and restarting does.
	atOnce     = "log: {level: debug}\n"
	restarting = "hostname: other\n"
)

// faults are the errors of a node's methods.
type faults struct{ check, configure, healthy, address, flawed, boot error }

// rig is a machine whose node does nothing but follow its file.
type rig struct {
	t     *testing.T
	dir   string
	store *nodefile.Store
	file  *nodefile.File
	// stop ends the process, and returns the error of Run.
	stop func() error

	mu         sync.Mutex
	faults     faults
	configured *config.Config
}

func (r *rig) set(f faults) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.faults = f
}

func (r *rig) now() faults {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.faults
}

func (r *rig) Check(context.Context, *config.Config, *config.Config) error { return r.now().check }
func (r *rig) Healthy(context.Context) error                               { return r.now().healthy }
func (r *rig) Flawed() error                                               { return r.now().flawed }
func (r *rig) Fresh() bool                                                 { return false }

func (r *rig) CheckBoot(*config.Config) error { return r.now().boot }

func (r *rig) OwnAddress(context.Context) error { return r.now().address }

func (r *rig) Configure(_ context.Context, c *config.Config) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.configured = c
	return r.faults.configure
}

// config returns the configuration that the node got last.
func (r *rig) config() *config.Config {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.configured
}

// with runs a test in fake time, on a node that has started with a text and has not answered yet.
// DIR in a text stands for the machine's directory.
func with(t *testing.T, text string, test func(*rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, dir: t.TempDir(), stop: func() error { return nil }}
		r.store = &nodefile.Store{Path: r.path("swarm.yaml"), History: r.path("history"), Name: "swarm.yaml"}
		r.write("swarm.yaml", text)
		r.start()
		defer func() { _ = r.stop() }()
		test(r)
	})
}

func (r *rig) path(name string) string   { return filepath.Join(r.dir, name) }
func (r *rig) expand(text string) string { return strings.ReplaceAll(text, "DIR", r.dir) }

func (r *rig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) fails(err error, want string) {
	r.t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		r.t.Fatalf("got the error %v; want %q", err, want)
	}
}

func (r *rig) write(name, text string) {
	r.t.Helper()
	r.check(os.WriteFile(r.path(name), []byte(r.expand(text)), 0o600))
}

// block makes each replacement of a file fail, as on a full disk, until unblock is called.
func (r *rig) block(name string) (unblock func()) {
	r.check(os.MkdirAll(r.path(name+".new/full"), 0o700))
	return func() { r.check(os.RemoveAll(r.path(name + ".new"))) }
}

func filesExist(c *config.Config) (err error) {
	for _, path := range c.Files() {
		_, missing := os.Stat(path)
		err = errors.Join(err, missing)
	}
	return err
}

// start ends the process as a crash does, and starts another.
func (r *rig) start() {
	r.t.Helper()
	_ = r.stop()
	start, err := nodefile.Choose(r.store, r.path("run"), filesExist)
	r.check(err)
	r.file, r.configured = nodefile.New(start, r, slog.New(slog.DiscardHandler)), start.Config()
	ctx, cancel := context.WithCancel(r.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- r.file.Run(ctx) }()
	r.stop = sync.OnceValue(func() error { cancel(); return <-ended })
	synctest.Wait()
}

// restarts follows the process's request for a new one.
func (r *rig) restarts() {
	r.t.Helper()
	r.pass(time.Second)
	if err := r.file.Failed(r.stop()); !errors.Is(err, nodefile.ErrRestart) {
		r.t.Fatalf("the process ends with %v; want a restart", err)
	}
	r.start()
}

// pass lets fake time pass.
func (r *rig) pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// call sends a request as the node's server does, and waits for all that follows at once.
func call[T any](r *rig, method, target string, body any) (reply T, err error) {
	text, err := json.Marshal(body)
	r.check(err)
	req, w := httptest.NewRequestWithContext(r.t.Context(), method, "/skep/node-file"+target, bytes.NewReader(text)), httptest.NewRecorder()
	for _, route := range r.file.Routes() {
		if route.Pattern == method+" "+req.URL.Path {
			err = route.Handle(w, req)
		}
	}
	r.file.Answered()
	synctest.Wait()
	if w.Body.Len() > 0 {
		r.check(json.Unmarshal(w.Body.Bytes(), &reply))
	}
	return reply, err
}

func get[T any](r *rig, target string) T {
	r.t.Helper()
	reply, err := call[T](r, "GET", target, nil)
	r.check(err)
	return reply
}

// text returns a change that replaces the whole file on purpose.
func (r *rig) text(text string) api.NodeFileChange {
	return api.NodeFileChange{Text: new(r.expand(text)), Force: true}
}

func (r *rig) post(c api.NodeFileChange) (api.NodeFilePlan, error) {
	return call[api.NodeFilePlan](r, "POST", "", c)
}

func (r *rig) try(c api.NodeFileChange) api.NodeFilePlan {
	r.t.Helper()
	plan, err := r.post(c)
	r.check(err)
	if plan.Trial == nil {
		r.t.Fatalf("no trial in %+v", plan)
	}
	return plan
}

func (r *rig) confirm(id string) error {
	_, err := call[any](r, "POST", "/confirm?id="+id, nil)
	return err
}

func (r *rig) apply(c api.NodeFileChange) api.NodeFilePlan {
	r.t.Helper()
	plan := r.try(c)
	r.check(r.confirm(plan.Trial.ID))
	return plan
}

func (r *rig) holds(name, want string) {
	r.t.Helper()
	if got, err := os.ReadFile(r.path(name)); string(got) != r.expand(want) {
		r.t.Fatalf("%s has %q, %v; want %q", name, got, err, want)
	}
}

func (r *rig) runsWith(text string) {
	r.t.Helper()
	want, err := config.Parse([]byte(r.expand(text)), "")
	r.check(err)
	for _, got := range []*config.Config{r.file.Config(), r.config()} {
		if differences := nodefile.Changes(got, want, true); differences != nil {
			r.t.Fatalf("the node differs from %q in %v", text, differences)
		}
	}
}

// tookBack checks that the node is back at first, and says why.
func (r *rig) tookBack(reason string) {
	r.t.Helper()
	r.runsWith(first)
	r.holds("swarm.yaml", first)
	if got := get[api.NodeFileTrials](r, "/trial"); got.Now != nil || !strings.Contains(got.Last.Reason, reason) {
		r.t.Fatalf("the trials are %+v; want the reason %q", got, reason)
	}
}
