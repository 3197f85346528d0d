package containers_test

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/volume"

	"skep/store/object/fieldtest"
)

// endpointFields are what a container asks of its networks: of the node's own,
// and of those of the swarm.
func endpointFields() []field {
	const path = "NetworkingConfig.EndpointsConfig{}."
	bridge := func(settings string) string {
		return `{"HostConfig":{"NetworkMode":"default"},"NetworkingConfig":{"EndpointsConfig":{"default":{` + settings + `}}}}`
	}
	front := func(settings string) string {
		return `{"HostConfig":{"NetworkMode":"front"},"NetworkingConfig":{"EndpointsConfig":{"front":{` + settings + `}}}}`
	}
	list := []field{
		{path + "Aliases", front(`"Aliases":["www"]`), asks(`"Aliases":["www"]`)},
		{path + "Aliases", bridge(`"Aliases":["www"]`), refused("--network-alias is not supported on network bridge")},
		{path + "IPAMConfig.IPv4Address", front(`"IPAMConfig":{"IPv4Address":"10.0.1.5"}`), asks(`"Wanted":["10.0.1.5"]`)},
		{path + "IPAMConfig.IPv4Address", bridge(`"IPAMConfig":{"IPv4Address":"10.0.1.5"}`), refused("--ip is not supported on network bridge")},
		{path + "IPAMConfig.IPv6Address", front(`"IPAMConfig":{"IPv6Address":"fd00::5"}`), asks(`"Wanted":["fd00::5"]`)},
		{path + "IPAMConfig.IPv6Address", bridge(`"IPAMConfig":{"IPv6Address":"fd00::5"}`), refused("--ip6 is not supported on network bridge")},
	}
	for _, f := range []struct{ name, set, flag, asked string }{
		{"GwPriority", `"GwPriority":1`, "gw-priority", `"Priority":1`},
		{"IPAMConfig.LinkLocalIPs", `"IPAMConfig":{"LinkLocalIPs":["169.254.1.1"]}`, "--link-local-ip", `"LinkLocal":["169.254.1.1"]`},
		{"MacAddress", `"MacAddress":"02:00:00:00:00:01"`, "--mac-address", `"MAC":"02:00:00:00:00:01"`},
	} {
		list = append(list,
			field{path + f.name, bridge(f.set), asks(f.asked)},
			field{path + f.name, front(f.set), refused(f.flag + " is not supported on network front")})
	}
	list = append(list,
		field{path + "DriverOpts", bridge(`"DriverOpts":{"com.docker.network.endpoint.ifname":"lan"}`), asks(`"Interface":"lan"`)},
		field{path + "DriverOpts", front(`"DriverOpts":{"com.docker.network.endpoint.ifname":"lan"}`), asks(`"Interface":"lan"`)},
		field{path + "DriverOpts", bridge(`"DriverOpts":{"a":"b"}`), warned("driver-opt a has no effect")},
		field{path + "DriverOpts", bridge(`"DriverOpts":{"com.docker.network.endpoint.sysctls":"net.core.somaxconn=1"}`), refused("is not of the form")},
		field{path + "Links", bridge(`"Links":["db"]`), refused("could not get container for db")},
		field{path + "Links", front(`"Links":["db:sql"]`), asks(`"Links":{"sql":"db"}`)},
		field{path + "MacAddress", front(`"MacAddress":"02:42:ac:11:00:02"`), warned("02:42:ac:11:00:02 was ignored on network front")})
	for name, set := range map[string]string{
		"DNSNames": `["x"]`, "EndpointID": `"x"`, "Gateway": `"10.0.1.1"`, "GlobalIPv6Address": `"fd00::9"`, "GlobalIPv6PrefixLen": `64`,
		"IPAddress": `"10.0.1.9"`, "IPPrefixLen": `24`, "IPv6Gateway": `"fd00::1"`, "NetworkID": `"x"`,
	} {
		list = append(list, field{path + name, front(`"` + name + `":` + set), state()})
	}
	return list
}

// A container that is connected later has the same choices.
func TestFields_Connect(t *testing.T) {
	w := newWorld(t)
	w.standalone = &standalone{}
	e := w.engine(t)
	paths := []string{"Container"}
	for _, f := range endpointFields() {
		if !strings.Contains(f.set, `"front"`) {
			continue
		}
		paths = append(paths, strings.Replace(f.path, "NetworkingConfig.EndpointsConfig{}", "EndpointConfig", 1))
		settings := f.request(t).NetworkingConfig.EndpointsConfig["front"]
		id := create(t, e, request("exit", "0"))
		connected := e.ConnectNetwork(t.Context(), id, "front", settings)
		refused := f.request(t, "exit", "0")
		if _, created := e.Create(t.Context(), "", refused); (created == nil) != (connected == nil) ||
			created != nil && created.Error() != connected.Error() {
			t.Errorf("%s: %v when created, %v when connected", f.path, created, connected)
		}
	}
	fieldtest.Decided(t, reflect.TypeFor[network.ConnectRequest](), "exec/containers/fieldsendpoint_test.go", paths)
}

func TestFields_Volume(t *testing.T) {
	w := newWorld(t)
	var paths []string
	for _, f := range []struct{ path, set, answer string }{
		{"ClusterVolumeSpec.*", `{"ClusterVolumeSpec":{"Group":"x"}}`, ""}, // refused before it comes here
		{"Driver", `{"Driver":"odd"}`, `plugin "odd" not found`},
		{"DriverOpts", `{"DriverOpts":{"colour":"red"}}`, `invalid option: "colour"`},
		{"Labels", `{"Labels":{"a":"b"}}`, `"a":"b"`},
		{"Name", `{"Name":"mine"}`, `"Name":"mine"`},
	} {
		paths = append(paths, f.path)
		fieldtest.Says(t, f.set, f.path)
		var req volume.CreateRequest
		if err := json.Unmarshal([]byte(f.set), &req); err != nil {
			t.Fatal(err)
		}
		v, err := w.vols.Create(t.Context(), req)
		got, _ := json.Marshal(v)
		if err != nil {
			got = []byte(err.Error())
		}
		if !strings.Contains(string(got), f.answer) {
			t.Errorf("%s: got %s, want %s", f.path, got, f.answer)
		}
	}
	fieldtest.Decided(t, reflect.TypeFor[volume.CreateRequest](), "exec/containers/fieldsendpoint_test.go", paths)
}
