package rights_test

import (
	"encoding"
	"encoding/json"
	"errors"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/rights"
	"skep/store/object"
)

// ofAdmin has objects that give access to the host, and the network own, which does not.
func ofAdmin(services ...*object.Service) rights.Objects {
	public := network.IPAM{Config: []network.IPAMConfig{{Subnet: netip.MustParsePrefix("192.0.2.0/24")}}}
	return rights.Objects{
		Networks: func() ([]network.Inspect, error) {
			return []network.Inspect{
				{Network: network.Network{Name: "host", ID: "1111111111", Driver: "host"}},
				{Network: network.Network{Name: "lan", ID: "2222222222", Driver: "macvlan"}},
				{Network: network.Network{Name: "own", ID: "3333333333", Driver: "bridge"}},
				{Network: network.Network{Name: "public", ID: "4444444444", Driver: "null", IPAM: public}},
			}, nil
		},
		Volumes: func() ([]rights.VolumeName, error) {
			return append(rights.OfServices(slices.Values(services)), rights.Named("disk")), nil
		},
	}
}

// texts calls visit with the path of each text that a value of type t can hold, and with a function
// that returns a value which has only that text. The key of a map has the path MAP{}.
func texts(t reflect.Type, path string, visit func(path string, with func(string) reflect.Value)) {
	below := func(inner reflect.Type, path string, wrap func(whole, part reflect.Value)) {
		texts(inner, path, func(path string, with func(string) reflect.Value) {
			visit(path, func(text string) reflect.Value {
				whole := reflect.New(t).Elem()
				wrap(whole, with(text))
				return whole
			})
		})
	}
	switch kind := t.Kind(); {
	case kind == reflect.String:
		visit(strings.TrimPrefix(path, "."), func(text string) reflect.Value { return reflect.ValueOf(text).Convert(t) })
	case t.Implements(reflect.TypeFor[encoding.TextMarshaler]()): // an address, a port or a time
	case kind == reflect.Pointer:
		below(t.Elem(), path, func(whole, part reflect.Value) {
			whole.Set(reflect.New(t.Elem()))
			whole.Elem().Set(part)
		})
	case kind == reflect.Slice:
		below(t.Elem(), path, func(whole, part reflect.Value) { whole.Set(reflect.Append(whole, part)) })
	case kind == reflect.Map:
		put := func(whole, key, value reflect.Value) {
			whole.Set(reflect.MakeMap(t))
			whole.SetMapIndex(key, value)
		}
		below(t.Key(), path+"{}", func(whole, key reflect.Value) { put(whole, key, reflect.Zero(t.Elem())) })
		if t.Elem().Kind() != reflect.String {
			below(t.Elem(), path, func(whole, value reflect.Value) { put(whole, reflect.Zero(t.Key()), value) })
		}
	case kind == reflect.Struct:
		for f := range t.Fields() {
			if at := path + "." + f.Name; f.IsExported() {
				if f.Anonymous {
					at = path
				}
				below(f.Type, at, func(whole, part reflect.Value) { whole.FieldByIndex(f.Index).Set(part) })
			}
		}
	}
}

// walk wants every text of a request to be in denied, with values that must be refused there, or
// among the harmless paths. One that ends with a dot stands for all below it.
func walk[T any](t *testing.T, decide func(T) (string, error), denied map[string]string, harmless string) {
	t.Helper()
	texts(reflect.TypeFor[T](), "", func(path string, with func(string) reflect.Value) {
		values, guarded := denied[path]
		delete(denied, path)
		covers := func(h string) bool { return h == path || strings.HasSuffix(h, ".") && strings.HasPrefix(path, h) }
		if !guarded && !slices.ContainsFunc(strings.Fields(harmless), covers) {
			t.Errorf("%s is new: if it can name a container, a volume, a network or a path of the machine, follow it; else list it as harmless", path)
		}
		for value := range strings.FieldsSeq(values) {
			if what, err := decide(with(value).Interface().(T)); what == "" || err != nil {
				t.Errorf("%s=%s is allowed (%v)", path, value, err)
			}
		}
	})
	for path := range denied {
		t.Errorf("there is no field %s", path)
	}
}

const networks = "host container:agent 1111111111 11111111 lan 2222222222"

func TestContainer_FollowsEveryFieldThatNamesAnObject(t *testing.T) {
	const h = "HostConfig."
	walk(t, func(req container.CreateRequest) (string, error) { return rights.Container(req, ofAdmin()) }, map[string]string{
		h + "NetworkMode": networks, "NetworkingConfig.EndpointsConfig{}": networks,
		h + "PidMode": "host container:agent", h + "IpcMode": "host container:agent", h + "Cgroup": "container:agent",
		h + "UTSMode": "host", h + "UsernsMode": "host", h + "CgroupnsMode": "host", h + "CgroupParent": "/", h + "Runtime": "nvidia",
		h + "Binds": "/:/h disk:/d disk:/d:ro", h + "VolumesFrom": "agent", h + "Mounts.Type": "bind", h + "Mounts.Source": "disk",
		h + "Mounts.VolumeOptions.DriverConfig.Options{}": "device",
		h + "Devices.PathOnHost":                          "/dev/sda", h + "DeviceCgroupRules": "a", h + "DeviceRequests.DeviceIDs": "0",
		h + "CapAdd": "SYS_ADMIN", h + "SecurityOpt": "seccomp=unconfined", h + "MaskedPaths": "/a", h + "ReadonlyPaths": "/a",
		h + "LogConfig.Config{}": "", // see TestLogAddress_IsDenied
	}, `Hostname Domainname User Env Cmd Healthcheck. Image Volumes{} WorkingDir Entrypoint OnBuild Labels{} StopSignal Shell
		HostConfig.ContainerIDFile HostConfig.LogConfig.Type HostConfig.PortBindings. HostConfig.RestartPolicy. HostConfig.VolumeDriver
		HostConfig.Annotations{} HostConfig.CapDrop HostConfig.DNSOptions HostConfig.DNSSearch HostConfig.ExtraHosts HostConfig.GroupAdd
		HostConfig.StorageOpt{} HostConfig.Tmpfs{} HostConfig.Sysctls{} HostConfig.Isolation
		HostConfig.CpusetCpus HostConfig.CpusetMems HostConfig.Ulimits. HostConfig.Devices. HostConfig.DeviceRequests.
		HostConfig.Mounts.Target HostConfig.Mounts.Consistency HostConfig.Mounts.BindOptions. HostConfig.Mounts.ImageOptions.
		HostConfig.Mounts.TmpfsOptions. HostConfig.Mounts.VolumeOptions.Labels{} HostConfig.Mounts.VolumeOptions.Subpath
		HostConfig.Mounts.VolumeOptions.DriverConfig.Name `+
		// Limits of a disk give no access to it.
		`HostConfig.BlkioWeightDevice. HostConfig.BlkioDeviceReadBps. HostConfig.BlkioDeviceWriteBps.
		HostConfig.BlkioDeviceReadIOps. HostConfig.BlkioDeviceWriteIOps. `+
		// A link gives an address and variables, which viewers see, too. The key selects the network.
		`HostConfig.Links NetworkingConfig.EndpointsConfig.Links NetworkingConfig.EndpointsConfig.Aliases
		NetworkingConfig.EndpointsConfig.DriverOpts{} NetworkingConfig.EndpointsConfig.NetworkID
		NetworkingConfig.EndpointsConfig.EndpointID NetworkingConfig.EndpointsConfig.DNSNames`)
}

func TestService_FollowsEveryFieldThatNamesAnObject(t *testing.T) {
	const c = "ContainerSpec."
	walk(t, func(task swarm.TaskSpec) (string, error) {
		if s := task.ContainerSpec; s != nil && len(s.Mounts) > 0 && s.Mounts[0].Type == "" {
			s.Mounts[0].Type = mount.TypeVolume
		}
		return rights.Service(swarm.ServiceSpec{TaskTemplate: task}, ofAdmin())
	}, map[string]string{
		"Networks.Target": networks, c + "CapabilityAdd": "SYS_ADMIN", c + "Mounts.Type": "bind",
		c + "Mounts.Source": `disk {{"disk"}} d{{.Task.Slot}} {{.Node.Hostname}}k`, c + "Mounts.VolumeOptions.DriverConfig.Options{}": "device",
		c + "Privileges.Seccomp.Mode": "unconfined", c + "Privileges.AppArmor.Mode": "disabled", c + "Privileges.SELinuxContext.Type": "spc_t",
		"Resources.Reservations.GenericResources.NamedResourceSpec.Kind":    "gpu",
		"Resources.Reservations.GenericResources.DiscreteResourceSpec.Kind": "gpu",
		"LogDriver.Options{}": "", // see TestLogAddress_IsDenied
	}, `ContainerSpec.Image ContainerSpec.Labels{} ContainerSpec.Command ContainerSpec.Args ContainerSpec.Hostname ContainerSpec.Env
		ContainerSpec.Dir ContainerSpec.User ContainerSpec.Groups ContainerSpec.StopSignal ContainerSpec.Healthcheck. ContainerSpec.Hosts
		ContainerSpec.DNSConfig. ContainerSpec.Sysctls{} ContainerSpec.CapabilityDrop ContainerSpec.Ulimits. ContainerSpec.Privileges.SELinuxContext.
		ContainerSpec.Mounts.Target ContainerSpec.Mounts.Consistency ContainerSpec.Mounts.BindOptions. ContainerSpec.Mounts.ImageOptions.
		ContainerSpec.Mounts.TmpfsOptions. ContainerSpec.Mounts.VolumeOptions.Labels{} ContainerSpec.Mounts.VolumeOptions.Subpath
		ContainerSpec.Mounts.VolumeOptions.DriverConfig.Name Resources.Reservations.GenericResources.NamedResourceSpec.Value
		RestartPolicy. Placement. Networks.Aliases Networks.DriverOpts{} LogDriver.Name `+
		// Secrets and configs are the operators'.
		`ContainerSpec.Secrets. ContainerSpec.Configs. `+
		// Refused for everybody.
		`ContainerSpec.Isolation ContainerSpec.Privileges.CredentialSpec. PluginSpec. NetworkAttachmentSpec. Runtime`)
}

func TestNetwork_FollowsEveryFieldThatNamesAnObject(t *testing.T) {
	walk(t, func(req network.CreateRequest) (string, error) { return rights.Network(req, ofAdmin()) },
		map[string]string{"Driver": "macvlan ipvlan", "ConfigFrom.Network": "public 4444444444"},
		"Name Scope IPAM.Driver IPAM.Options{} IPAM.Config.AuxAddress{} Options{} Labels{}")
}

func TestLogAddress_IsDenied(t *testing.T) {
	options := map[string]string{"gelf-address": "udp://127.0.0.1:1"}
	plain, _ := rights.Container(container.CreateRequest{HostConfig: &container.HostConfig{LogConfig: container.LogConfig{Config: options}}}, ofAdmin())
	task, _ := rights.Service(swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{LogDriver: &swarm.Driver{Options: options}}}, ofAdmin())
	if plain == "" || task == "" {
		t.Errorf("a container: %q, a service: %q", plain, task)
	}
}

func mounting(name, source string, options map[string]string) swarm.ServiceSpec {
	m := mount.Mount{Type: mount.TypeVolume, Source: source, VolumeOptions: &mount.VolumeOptions{DriverConfig: &mount.Driver{Options: options}}}
	return swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: name},
		TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Mounts: []mount.Mount{m}}},
	}
}

func TestService_CannotNameAVolumeOfAnAdminsService(t *testing.T) {
	bind := map[string]string{"o": "bind"}
	o := ofAdmin(
		&object.Service{Service: swarm.Service{Spec: mounting("db", "{{.Service.Name}}-{{.Task.Slot}}", bind)}},
		&object.Service{Service: swarm.Service{Spec: mounting("files", "plain", nil), PreviousSpec: new(mounting("files", "share", bind))}})
	for source, denied := range map[string]bool{
		"db-1": true, "db{{.Task.Slot}}": true, "share": true, "s {{- .Task.Slot -}} e": true, "{{.Task.Slot}}": true,
		"plain": false, "db": false, "data-{{.Task.Slot}}": false, "{{.Service.Name}}-{{.Task.Slot}}": false, "": false,
	} {
		if what, err := rights.Service(mounting("web", source, nil), o); (what != "") != denied || err != nil {
			t.Errorf("%s: got %q, %v", source, what, err)
		}
	}
}

func TestContainer_AllowsOrdinaryObjectsAndFailsWithoutAnAnswer(t *testing.T) {
	unknown := errors.New("no answer")
	silent := rights.Objects{
		Networks: func() ([]network.Inspect, error) { return nil, unknown },
		Volumes:  func() ([]rights.VolumeName, error) { return nil, unknown },
	}
	for text, asks := range map[string]bool{
		`{"NetworkMode":"none"}`: false, `{"NetworkMode":"default"}`: false, `{"Mounts":[{"Type":"volume","Target":"/v"}]}`: false,
		`{"NetworkMode":"own"}`: true, `{"NetworkMode":"1"}`: true, `{"Binds":["data:/disk"]}`: true,
	} {
		var req container.CreateRequest
		if err := json.Unmarshal([]byte(text), &req.HostConfig); err != nil {
			t.Fatal(err)
		}
		if what, err := rights.Container(req, ofAdmin()); what != "" || err != nil {
			t.Errorf("%s: got %q, %v", text, what, err)
		}
		if _, err := rights.Container(req, silent); errors.Is(err, unknown) != asks {
			t.Errorf("%s without an answer: %v", text, err)
		}
	}
}

func TestContainer_MayReadTheTimeZoneAndIsToldWhichMountItMayNot(t *testing.T) {
	const zone = `{"Mounts":[{"Type":"bind","Source":"/etc/localtime","Target":"/z"`
	for text, want := range map[string]string{
		`{"Binds":["/etc/localtime:/z:ro","/etc/timezone:/t:ro","/usr/share/zoneinfo:/i:ro"]}`: "",
		zone + `,"ReadOnly":true}]}`: "",

		`{"Binds":["/etc/localtime:/z:ro","/srv:/s:ro"]}`:      "mount of /srv",
		`{"Binds":["/etc/localtime:/z"]}`:                      "/etc/localtime, unless ro is its only option",
		`{"Binds":["/etc/localtime:/z:ro,shared"]}`:            "/etc/localtime",
		`{"Binds":["/usr/share/zoneinfo/../../../etc:/z:ro"]}`: "../etc",
		zone + `}]}`: "/etc/localtime",
		zone + `,"ReadOnly":true,"BindOptions":{"CreateMountpoint":true}}]}`: "/etc/localtime",
		`{"CapAdd":["NET_ADMIN"]}`: "NET_ADMIN",
	} {
		var req container.CreateRequest
		if err := json.Unmarshal([]byte(text), &req.HostConfig); err != nil {
			t.Fatal(err)
		}
		if what, err := rights.Container(req, ofAdmin()); err != nil || (what == "") != (want == "") || !strings.Contains(what, want) {
			t.Errorf("%s: got %q, %v; want %q", text, what, err, want)
		}
	}
}

func TestLabels_APrivilegedHookNeedsAnAdmin(t *testing.T) {
	for hooks, want := range map[string]string{`[{"command":["a"]}]`: "", `[{"command":["a"],"privileged":true}]`: "a privileged hook"} {
		for _, label := range []string{"skep.post-start", "skep.pre-stop"} {
			if got := rights.Labels(map[string]string{label: hooks}); got != want {
				t.Errorf("%s=%s: got %q, want %q", label, hooks, got, want)
			}
		}
	}
}
