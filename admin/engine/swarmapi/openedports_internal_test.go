package swarmapi

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
)

func TestDescribeOpened_NamesOnlyWhatIsNew(t *testing.T) {
	at := func(addresses string, ports ...uint32) (spec swarm.ServiceSpec) {
		spec.Labels = map[string]string{labelspec.PublishAddress: addresses}
		spec.EndpointSpec = new(swarm.EndpointSpec)
		for _, p := range ports {
			spec.EndpointSpec.Ports = append(spec.EndpointSpec.Ports, swarm.PortConfig{PublishedPort: p, TargetPort: p})
		}
		return spec
	}
	onHost := swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{Networks: []swarm.NetworkAttachmentConfig{{Target: "host"}}}}
	withFree := at("", 80, 80)
	withFree.EndpointSpec.Ports[1].PublishedPort = 0
	for name, c := range map[string]struct {
		was, spec swarm.ServiceSpec
		want      string
	}{
		"a private address":    {spec: at("10.0.0.1:80", 80)},
		"a public address":     {spec: at("203.0.113.1:80", 80), want: "opens port 80/tcp to"},
		"a data store":         {spec: at("", 5432)},
		"a second port":        {was: at("", 80), spec: at("", 80, 81), want: "opens port 81/tcp to"},
		"the label is removed": {was: at("127.0.0.1:80", 80), spec: at("", 80), want: "opens port 80/tcp to"},
		"IPv6 is added":        {was: at("", 80), spec: at("0.0.0.0:80,[::]:80", 80), want: "80/tcp on IPv6"},
		"beside a private one": {spec: at("10.0.0.1:80", 80, 81), want: "update --publish-private 81/tcp "},
		"one target twice":     {was: at("", 80), spec: withFree, want: "on a fixed port instead"},
		"the host's network":   {spec: onHost, want: "each port"},
		"still the host's":     {was: onHost, spec: onHost},
	} {
		if got := describeOpened(c.was, c.spec, false, privateByCommand); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
