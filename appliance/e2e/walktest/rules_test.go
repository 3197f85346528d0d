package walktest_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/walktest"
	"skep/appliance/e2e/walktest/ruletest"
	"skep/store/needs"
)

var rulesOnNodes = (&ruletest.Suite{Target: "walk", OnNodes: true, Walk: walkRules}).Flags()

func TestRules_HoldOnRealNodes(t *testing.T) {
	if rulesOnNodes.IsEmpty() {
		needs.Extra(t, "needs sequences: run make walk")
	}
	t.Parallel()
	rulesOnNodes.Run(t)
}

func walkRules(t *testing.T, c ruletest.Config, steps ruletest.Sequence) error {
	t.Helper()
	c.Shared = t.TempDir()
	c.Checkouts = t.TempDir()
	c.Poll = 250 * time.Millisecond
	c.Linger = time.Second
	machines := []string{"m1", "w1"}
	w := shopNodes{refuses: new(atomic.Bool), nodes: newNodes(t, c.Shared, walktest.Script{Machines: machines}, false)}
	docker, err := exec.Command("../../../packaging/scripts/docker-cli").Output()
	w.must(err)
	w.programs = map[string]string{"skep": w.binary, "docker": strings.TrimSpace(string(docker))}
	w.serveRegistry(machines)

	manager := w.node("m1").CLI(t, w.binary)
	manager.Run("swarm", "init")
	token := strings.TrimSpace(manager.Run("swarm", "join-token", "--quiet", "worker"))
	w.node("w1").CLI(t, w.binary).Run("swarm", "join", "--token", token, w.node("m1").Addr.String())
	manager.Run("http", "enable", "--directory", "https://127.0.0.1:1/nothing-is-ordered")
	return ruletest.Walk(t.Context(), w, c, steps)
}

// shopNodes implements [ruletest.World].
type shopNodes struct {
	*nodes
	// programs has the paths of skep and docker.
	programs map[string]string
	refuses  *atomic.Bool
}

// serveRegistry serves one registry on the loopback of each machine.
func (w shopNodes) serveRegistry(machines []string) {
	images := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	server := &http.Server{Handler: http.HandlerFunc(func(reply http.ResponseWriter, r *http.Request) {
		if w.refuses.Load() && strings.HasSuffix(r.URL.Path, "/store/manifests/7") {
			http.Error(reply, `{"errors": [{"code": "TOOMANYREQUESTS", "message": "pull rate limit"}]}`, http.StatusTooManyRequests)
			return
		}
		images.ServeHTTP(reply, r)
	})}
	w.t.Cleanup(func() { _ = server.Close() })
	for _, machine := range machines {
		var l net.Listener
		w.must(w.node(machine).DoInNetwork(func() (err error) {
			l, err = net.Listen("tcp", ruletest.Registry)
			return err
		}))
		go func() { _ = server.Serve(l) }()
	}
}

func (w shopNodes) Publish(version int) {
	image, err := mutate.Config(nodetest.Busybox(w.t), v1.Config{Env: []string{fmt.Sprint("VERSION=", version)}})
	w.must(err)
	tag, err := name.NewTag(ruletest.StoreImage)
	w.must(err)
	w.must(remote.Write(tag, image, remote.WithTransport(w.node("m1").Client().Transport)))
}

func (w shopNodes) Refuse(on bool) { w.refuses.Store(on) }

func (w shopNodes) API() *http.Client { return w.nodes.API("m1") }

func (w shopNodes) Visit(port int, path string) (string, error) {
	return w.nodes.Visit("w1", port, "web.test", path)
}

// Type shows the files of dir at another path, at which the nodes see an empty directory.
func (w shopNodes) Type(ctx context.Context, dir string, out io.Writer, words ...string) bool {
	c := walktest.Command{Machine: "m1", Dir: dir, At: dir + "-here", Args: words[1:]}
	cmd := w.inFolder(ctx, w.programs[words[0]], c)
	cmd.Stdout = out
	cmd.Stderr = out
	err := os.MkdirAll(c.At, 0o755)
	if err == nil {
		err = cmd.Run()
	}
	if err != nil {
		fmt.Fprintln(out, err)
	}
	return err == nil
}
