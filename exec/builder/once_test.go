package builder_test

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/moby/moby/api/types/container"

	"skep/exec/builder"
	"skep/exec/buildspec"
	"skep/exec/reexec"
	"skep/exec/rootfs"
	"skep/exec/stdio"
)

// step is the container of a RUN.
type step struct {
	container.CreateRequest
	Secrets   []reexec.File
	SecretEnv []string
}

// fakeContainers calls run for each container, which changes no file.
type fakeContainers struct {
	builder.Containers
	run   func(step) error
	count atomic.Int32
	// oomKilled says that each container loses a process, and still exits with 0.
	oomKilled bool
}

func (f *fakeContainers) CreateWithSecrets(_ context.Context, req container.CreateRequest, files []reexec.File, env []string) (made container.CreateResponse, err error) {
	if f.count.Add(1); f.run != nil {
		err = f.run(step{req, files, env})
	}
	return made, err
}

func (*fakeContainers) Attach(context.Context, string, stdio.Streams) error { return nil }
func (*fakeContainers) Remove(context.Context, string, bool, bool) error    { return nil }

func (*fakeContainers) Wait(context.Context, string, container.WaitCondition) (func(context.Context) (container.WaitResponse, error), error) {
	return func(context.Context) (container.WaitResponse, error) { return container.WaitResponse{}, nil }, nil
}

func (f *fakeContainers) Inspect(context.Context, string, bool) (container.InspectResponse, error) {
	return container.InspectResponse{State: &container.State{OOMKilled: f.oomKilled}}, nil
}

func (*fakeContainers) Commit(_ context.Context, _ string, _ []string, w io.Writer) error {
	return rootfs.WriteTar(w, func(rootfs.Sink) error { return nil })
}

func TestBuild_StepsThatRunAtOnce(t *testing.T) {
	const cache = "RUN --mount=type=cache,target=/c"
	for name, tt := range map[string]struct {
		text                 string // of three builds; # is the build's name
		noCache              bool
		first                error // of the first container
		atOnce, runs, mounts int
	}{
		"the same":          {text: "ENV A=1\nRUN a\nRUN b", atOnce: 1, runs: 2},
		"other labels":      {text: "LABEL a=#\nRUN a", atOnce: 1, runs: 1},
		"without the cache": {text: "ENV A=1\nRUN a\nRUN b", noCache: true, atOnce: 1, runs: 2},
		"other secrets":     {text: "RUN --mount=type=secret,id=s a", noCache: true, atOnce: 1, runs: 3},
		"the first fails":   {text: "RUN a", first: errors.New("stopped"), atOnce: 1, runs: 2},
		"a shared mount":    {text: cache + " #", atOnce: 3, runs: 3, mounts: 1},
		"an emptied mount":  {text: cache + " #", noCache: true, atOnce: 3, runs: 3, mounts: 1},
		"a locked mount":    {text: cache + ",sharing=locked #", atOnce: 1, runs: 3, mounts: 1},
		"a mount for apt":   {text: "RUN --mount=type=cache,target=/var/lib/apt/lists #", atOnce: 1, runs: 3, mounts: 1},
		"a private mount":   {text: cache + ",sharing=private #", atOnce: 3, runs: 3, mounts: 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, ends := newFixture(t), make(chan error)
				var mu sync.Mutex
				mounts := map[string]bool{}
				b.runs.run = func(s step) error {
					mu.Lock()
					for _, m := range s.HostConfig.Mounts {
						mounts[m.Source] = true
					}
					mu.Unlock()
					return <-ends
				}
				var builds sync.WaitGroup
				for i, name := range []string{"x", "y", "z"} {
					own := *b
					own.noCache = tt.noCache
					own.inputs = []buildspec.Input{{Kind: buildspec.Secret, Name: "s", Data: strings.NewReader(name)}}
					builds.Go(func() {
						got := own.build(t, "Dockerfile", "FROM scratch\n"+strings.ReplaceAll(tt.text, "#", name))
						if mustFail := i == 0 && tt.first != nil; strings.HasPrefix(got, "{") == mustFail {
							t.Errorf("build %s: %s", name, got)
						}
					})
					synctest.Wait()
				}
				atOnce := int(b.runs.count.Load())
				ends <- tt.first
				close(ends)
				builds.Wait()
				if runs := int(b.runs.count.Load()); atOnce != tt.atOnce || runs != tt.runs || len(mounts) != tt.mounts {
					t.Errorf("%d at once, %d runs, %d mounts; want %+v", atOnce, runs, len(mounts), tt)
				}
			})
		})
	}
}

// The clock stands still in this test, so only the order of events shows which builds have overlapped.
func TestBuild_WithoutTheCacheSharesStepsOnlyWithOverlappingBuilds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const shared = "FROM scratch\nRUN shared"
		b := newFixture(t)
		b.noCache = true
		resume := make(chan error)
		b.runs.run = func(s step) error {
			if slices.Contains(slices.Concat(s.Entrypoint, s.Cmd), "wait") {
				return <-resume
			}
			return nil
		}
		var slow sync.WaitGroup
		own := *b
		slow.Go(func() {
			own.build(t, "Dockerfile", "FROM scratch AS slow\nRUN wait\n"+shared+"\nFROM slow\nCOPY --from=1 / /")
		})
		synctest.Wait()
		b.build(t, "Dockerfile", shared)
		resume <- nil
		slow.Wait()
		if runs := b.runs.count.Load(); runs != 2 {
			t.Errorf("%d runs after two overlapping builds, want 2", runs)
		}
		b.build(t, "Dockerfile", shared)
		if runs := b.runs.count.Load(); runs != 3 {
			t.Errorf("%d runs after a later build, want 3", runs)
		}
	})
}

func TestBuild_WithoutTheCacheRunsAStepOnceInADeploy(t *testing.T) {
	b := newFixture(t)
	b.noCache = true
	for _, tt := range []struct {
		deploy string
		runs   int32
	}{{deploy: "a", runs: 1}, {deploy: "a", runs: 1}, {deploy: "b", runs: 2}, {runs: 3}, {runs: 4}} {
		b.deploy.ID = tt.deploy
		if b.build(t, "Dockerfile", "FROM scratch\nRUN shared"); b.runs.count.Load() != tt.runs {
			t.Errorf("%+v: %d runs", tt, b.runs.count.Load())
		}
	}
}

func TestBuild_OfADeployIsTheSameWithAnotherUmask(t *testing.T) {
	for _, text := range []string{"COPY a /\nRUN a", "RUN --mount=source=a,target=/a a"} {
		b := newFixture(t)
		for _, tt := range []struct {
			umask, mode int64
			runs        int32
		}{
			{umask: 0o002, mode: 0o664, runs: 1},
			{umask: 0o022, mode: 0o644, runs: 1},
			{umask: 0o077, mode: 0o600, runs: 1},
			{umask: 0o022, mode: 0o600, runs: 2},
			{umask: 0o022, mode: 0o666, runs: 3},
		} {
			b.deploy = buildspec.ParseDeploy(buildspec.Deploy{ID: "a", Umask: tt.umask}.String())
			b.mode = tt.mode
			if got := b.build(t, "Dockerfile", "FROM scratch\n"+text, "a", "text"); b.runs.count.Load() != tt.runs {
				t.Errorf("%q with umask %03o and mode %03o: %d runs: %s", text, tt.umask, tt.mode, b.runs.count.Load(), got)
			}
		}
	}
}

func TestBuild_RunsAStepAgainOnlyForWhatItCanSee(t *testing.T) {
	for text, want := range map[string]int32{
		"LABEL a=#": 1, "EXPOSE #": 1, "CMD #": 1, "ENV A=#": 2, "ARG A=#": 2, "USER #": 2, "WORKDIR /#": 2, `SHELL ["#"]`: 2, "RUN #": 4,
	} {
		b := newFixture(t)
		for _, value := range []string{"1", "2"} {
			b.build(t, "Dockerfile", "FROM scratch\n"+strings.ReplaceAll(text, "#", value)+"\nRUN a")
		}
		if got := b.runs.count.Load(); got != want {
			t.Errorf("%s: %d runs, want %d", text, got, want)
		}
	}
}

func TestBuild_WithoutTheCacheEmptiesAMountOnce(t *testing.T) {
	b := newFixture(t)
	var found []bool
	b.runs.run = func(s step) error {
		found = append(found, os.IsExist(os.Mkdir(s.HostConfig.Mounts[0].Source+"/mark", 0o700)))
		return nil
	}
	for _, b.noCache = range []bool{false, true, true, false} {
		b.build(t, "Dockerfile", "FROM scratch"+strings.Repeat("\nRUN --mount=type=cache,target=/c a", 2))
	}
	if !slices.Equal(found, []bool{false, true, false, true, false, true}) {
		t.Errorf("the steps have found the mark: %v", found)
	}
}
