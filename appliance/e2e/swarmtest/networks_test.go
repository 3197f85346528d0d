package swarmtest

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
)

// Each request is sent as soon as the one before has its answer.
func TestNetworks_AnswerAsDockerDoes(t *testing.T) {
	t.Parallel()
	n := nodetest.New(t, nodeBinary(t), "networks", nodetest.File)
	n.Start(t)
	n.CLI(t, dockerCLI(t)).LoadBusybox()
	const box = `{"Container":"box"}`
	for _, step := range []struct {
		request, body string
		status        int
		has, lacks    string
	}{
		{"POST /networks/create", `{"Name":"wide","Driver":"overlay","Attachable":true}`, 201, "", ""},
		{"POST /networks/create", `{"Name":"wide"}`, 409, "already exists", ""},
		{"POST /networks/create", `{"Name":"own"}`, 201, "", ""},
		{"GET /networks/", "", 200, `"Name":"own"`, ""},
		{"POST /containers/create?name=box", `{"Image":"busybox","Cmd":["sleep","1000"],"NetworkingConfig":{"EndpointsConfig":{"wide":{"Aliases":["first"]}}}}`, 201, "", ""},
		{"POST /networks/wide/connect", `{"Container":"box","EndpointConfig":{"Aliases":["second"]}}`, 200, "", ""},
		{"POST /containers/box/start", "", 204, "", ""},
		{"GET /containers/box/json", "", 200, `"Aliases":["second"]`, `"bridge"`},
		{"POST /networks/wide/connect", box, 409, "box is already attached to network wide", ""},
		{"GET /networks/wide", "", 200, `"box"`, ""},
		{"POST /networks/wide/disconnect", box, 200, "", ""},
		{"GET /networks/wide", "", 200, "", `"box"`},
		{"POST /networks/own/connect", box, 200, "", ""},
		{"DELETE /networks/own", "", 403, "has active endpoints", ""},
		{"POST /networks/wide/connect", box, 200, "", ""},
		{"POST /swarm/leave?force=1", "", 200, "", ""},
		{"GET /containers/box/json", "", 200, `"own":{`, `"wide":{`},
		{"DELETE /containers/box?force=1", "", 204, "", ""},
		{"DELETE /networks/own", "", 204, "", ""},
	} {
		method, url, _ := strings.Cut(step.request, " ")
		req, err := http.NewRequestWithContext(t.Context(), method, "http://node/v1.47"+url, strings.NewReader(step.body))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Content-Type", "application/json")
		resp, err := n.API().Do(req)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if got := string(body); resp.StatusCode != step.status || !strings.Contains(got, step.has) || step.lacks != "" && strings.Contains(got, step.lacks) {
			t.Fatalf("%+v: got %d %s", step, resp.StatusCode, got)
		}
	}
}

// BenchmarkRunOnOwnBridge is `docker run --rm` on the default bridge and on a bridge network of
// one's own. They take turns, so that the machine's load is the same for both.
func BenchmarkRunOnOwnBridge(b *testing.B) {
	n := nodetest.New(b, nodeBinary(b), "network", nodetest.File)
	n.Start(b)
	docker := n.CLI(b, dockerCLI(b))
	docker.LoadBusybox()
	docker.Run("network", "create", "own")
	took := map[string][]float64{}
	for b.Loop() {
		for _, name := range []string{"bridge", "own"} {
			began := time.Now()
			docker.Run("run", "--rm", "--network", name, "busybox", "true")
			took[name] = append(took[name], time.Since(began).Seconds()*1000)
		}
	}
	median := func(name string) float64 { return slices.Sorted(slices.Values(took[name]))[b.N/2] }
	b.ReportMetric(median("bridge"), "ms-bridge")
	b.ReportMetric(median("own"), "ms-own")
	b.ReportMetric(median("own")/median("bridge"), "own/bridge")
}
