package swarmtest

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path"
	"runtime"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/appliance/e2e/nodetest"
)

// BenchmarkEngine sends the same requests to a node and to dockerd. Each is a swarm of one on a
// machine of its own, with a registry there: dockerd asks it before each task.
func BenchmarkEngine(b *testing.B) {
	layer, err := tarball.LayerFromFile(goSources(b), tarball.WithCompressedCaching)
	noError(b, err)
	image, err := mutate.AppendLayers(nodetest.Busybox(b), layer)
	noError(b, err)
	for _, engine := range []string{"skep", "dockerd"} {
		b.Run(engine, func(b *testing.B) {
			n := nodetest.NewSwarm(b, nodeBinary(b), "").Add(b, engine, "")
			e := &timedEngine{b: b, Client: n.Engine(b), image: pushImage(b, n, image)}
			if engine == "skep" {
				n.WriteFile(b, nodetest.File+"registries: [{host: '"+path.Dir(e.image)+"', insecure: true}]")
				n.Start(b)
			} else {
				n.StartDockerd(b)
			}
			e.time("pull", 1, func(int) { e.pull() })
			start := e.time("start", 9, func(int) { e.start() })
			b.ReportMetric(1000*start.Seconds(), "start-ms") // the unit of BenchmarkStart
			e.time("tasks=1", 5, func(i int) { e.create(fmt.Sprint("one", i), 1) })
			for _, tasks := range []uint64{100, 10, 50} {
				e.time(fmt.Sprint("tasks=", tasks), 1, func(int) {
					if engine == "skep" && tasks == 100 {
						defer reportLoad(b, n)()
					}
					e.create(fmt.Sprint("many", tasks, "x"), tasks)
				})
			}
			e.time("scale", 1, func(int) { e.scale("one0", 10) })
			e.time("list", 9, func(int) { e.list(n) })
		})
	}
}

// reportLoad measures until done is called: the seconds that all processors work, and those of the node's process.
func reportLoad(b *testing.B, n *nodetest.Node) (done func()) {
	b.Helper()
	began, idle, own := time.Now(), idleTime(b), n.ProcessorTime(b)
	return func() {
		busy := time.Since(began).Seconds() - (idleTime(b) - idle)
		b.ReportMetric(100*busy/time.Since(began).Seconds(), "%busy")
		b.ReportMetric(busy*float64(runtime.NumCPU()), "machine-cpu-s")
		b.ReportMetric((n.ProcessorTime(b) - own).Seconds(), "node-cpu-s")
	}
}

func noError(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// goSources returns an archive of thousands of files that every machine with Go has.
func goSources(b *testing.B) string {
	b.Helper()
	archive := b.TempDir() + "/layer.tar"
	noError(b, exec.CommandContext(b.Context(), "sh", "-c", `tar -C "$(go env GOROOT)/src" -cf "$0" cmd`, archive).Run())
	return archive
}

func pushImage(b *testing.B, n *nodetest.Node, image v1.Image) string {
	b.Helper()
	ref, err := name.ParseReference(serveRegistry(b, n, false) + "/box:1")
	noError(b, err)
	noError(b, remote.Write(ref, image, remote.WithTransport(n.Client().Transport)))
	return ref.String()
}

type timedEngine struct {
	b *testing.B
	*client.Client
	image string
}

func (e *timedEngine) time(what string, runs int, f func(run int)) time.Duration {
	var took []time.Duration
	for i := range runs {
		time.Sleep(100 * time.Millisecond) // for what the last request left to do
		began := time.Now()
		f(i)
		took = append(took, time.Since(began))
	}
	median := middle(took)
	e.b.ReportMetric(median.Seconds(), what+"-s")
	return median
}

func (e *timedEngine) pull() {
	progress, err := e.ImagePull(e.b.Context(), e.image, client.ImagePullOptions{})
	noError(e.b, err)
	noError(e.b, progress.Wait(e.b.Context()))
}

// start returns at the first output of a new container.
func (e *timedEngine) start() {
	ctx := e.b.Context()
	c, err := e.ContainerCreate(ctx, client.ContainerCreateOptions{Config: &container.Config{Image: e.image, Cmd: []string{"sh", "-c", "echo; exec sleep 1000"}}})
	noError(e.b, err)
	out, err := e.ContainerAttach(ctx, c.ID, client.ContainerAttachOptions{Stream: true, Stdout: true})
	noError(e.b, err)
	defer out.Close()
	_, err = e.ContainerStart(ctx, c.ID, client.ContainerStartOptions{})
	noError(e.b, err)
	_, err = out.Reader.ReadByte()
	noError(e.b, err)
}

func (e *timedEngine) create(service string, replicas uint64) {
	var spec swarm.ServiceSpec
	spec.Name, spec.Mode.Replicated = service, &swarm.ReplicatedService{Replicas: &replicas}
	spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: e.image, Command: []string{"sleep", "1000"}}
	_, err := e.ServiceCreate(e.b.Context(), client.ServiceCreateOptions{Spec: spec})
	noError(e.b, err)
	e.await(service, replicas)
}

func (e *timedEngine) scale(service string, replicas uint64) {
	old, err := e.ServiceInspect(e.b.Context(), service, client.ServiceInspectOptions{})
	noError(e.b, err)
	old.Service.Spec.Mode.Replicated.Replicas = &replicas
	_, err = e.ServiceUpdate(e.b.Context(), service, client.ServiceUpdateOptions{Version: old.Service.Version, Spec: old.Service.Spec})
	noError(e.b, err)
	e.await(service, replicas)
}

func (e *timedEngine) await(service string, replicas uint64) {
	every(e.b, func() bool {
		list, err := e.ServiceList(e.b.Context(), client.ServiceListOptions{Status: true, Filters: client.Filters{}.Add("name", service)})
		noError(e.b, err)
		return list.Items[0].ServiceStatus.RunningTasks == replicas
	})
}

func (e *timedEngine) list(n *nodetest.Node) {
	for _, path := range []string{"/services?status=1", "/tasks", "/containers/json"} {
		noError(e.b, ask(n, path, new(json.RawMessage)))
	}
}
