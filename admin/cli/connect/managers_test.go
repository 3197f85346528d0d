package connect

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/context/docker"
	"github.com/docker/cli/cli/context/store"
	"github.com/moby/moby/api/types/swarm"
)

func TestAddressesOf_TakeTheContextsPortAndNoTunnel(t *testing.T) {
	peers := []swarm.Peer{{Addr: "[fd00::2]:2377"}, {Addr: "10.0.0.1:2377"}, {Addr: "127.0.0.1:2377"}, {Addr: "nonsense"}}
	for host, want := range map[string]string{
		"tcp://mgr1.example.com:443": "tcp://10.0.0.1:443 tcp://[fd00::2]:443",
		"tcp://127.0.0.1:2376":       "", "tcp://[::1]:2376": "", "tcp://localhost:2376": "", "tcp://0.0.0.0:2376": "",
		"unix:///run/skep.sock": "", "ssh://mgr1": "", "vsock://3": "",
	} {
		if got := strings.Join(AddressesOf(peers, host), " "); got != want {
			t.Errorf("%s: got %q", host, got)
		}
	}
}

func TestUpdate_WritesOnlyChanges(t *testing.T) {
	dir := t.TempDir()
	s := store.New(dir, command.DefaultContextStoreConfig())
	named := command.DockerContext{Description: "ours", AdditionalFields: map[string]any{HostsField: []string{"tcp://c:1"}}}
	if err := s.CreateOrUpdate(store.Metadata{Name: "x", Metadata: named, Endpoints: map[string]any{docker.DockerEndpoint: docker.EndpointMeta{Host: "tcp://a:1"}}}); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(s.GetStorageInfo("x").MetadataPath, "meta.json")
	known := &Swarm{contexts: s, name: "x"}
	var first os.FileInfo
	for _, hosts := range [][]string{{"tcp://a:1", "tcp://b:1"}, {"tcp://a:1", "tcp://b:1"}} {
		if err := known.update(func(r record) record { r.Learned = hosts; return r }); err != nil {
			t.Fatal(err)
		}
		now, err := os.Stat(file)
		if first == nil {
			first = now
		}
		if err != nil || !os.SameFile(first, now) {
			t.Errorf("%v: written again, %v", hosts, err)
		}
	}
	err := known.load()
	if got := known.hostsExcept("tcp://a:1"); err != nil || !slices.Equal(got, []string{"tcp://c:1", "tcp://b:1"}) {
		t.Errorf("got %v, %v", got, err)
	}
}
