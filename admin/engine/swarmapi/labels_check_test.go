package swarmapi_test

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/swarmapi"
	"skep/store/object"
)

// specOf returns a service with port 80 in the mesh and 81 in host mode. A label that begins with c: is the container's.
func specOf(labels string) swarm.ServiceSpec {
	spec := swarm.ServiceSpec{EndpointSpec: &swarm.EndpointSpec{Ports: []swarm.PortConfig{
		{PublishedPort: 80}, {PublishedPort: 81, PublishMode: swarm.PortConfigPublishModeHost},
	}}}
	spec.Labels, spec.TaskTemplate.ContainerSpec = map[string]string{}, &swarm.ContainerSpec{Labels: map[string]string{}}
	for pair := range strings.FieldsSeq(labels) {
		key, value, _ := strings.Cut(pair, "=")
		if name, ok := strings.CutPrefix(key, "c:"); ok {
			spec.TaskTemplate.ContainerSpec.Labels[name] = value
		} else {
			spec.Labels[key] = value
		}
	}
	return spec
}

func TestCheck(t *testing.T) {
	for _, c := range []struct{ stored, labels, want string }{
		{"", "skep.after=db skep.cron.zone=UTC skep.http.api.host=x skeptic skep.unconfirmed-image c:skep.shm-size=1g", ""},
		{"", "skep.htp.host", "did you mean skep.http.host?"},
		{"", "skep.corn", "did you mean skep.cron?"},
		{"", "skep.ingress.ip6", "did you mean skep.ingress.ipv6?"},
		{"", "c:Skep.Privileged", "did you mean skep.privileged?"},
		{"", "skep.shm_size", "did you mean skep.shm-size? That label belongs to the containers"},
		{"", "skep.privileged=true", "belongs to the containers"},
		{"", "c:skep.ingress.source=snat", "belongs to the service"},
		{"", "skep.maintenance", "belongs to a node"},
		{"", "skep.rotate", "belongs to a secret"},
		{"", "skep.home.db.1", "sets on nodes"},
		{"", "c:skep.generic-resources", "set by Skep itself"},
		{"skep.mine=1 c:skep.yours", "skep.mine=2 c:skep.yours", ""},
		{"skep.mine", "c:skep.mine", ""},
		{"", "skep.app", ""},
		{"", "c:skep.tmpfs=/a:rw,exec,nosuid,relatime,norelatime,rshared,defaults,size=1m,mode=1777,uid=1,gid=1,nr_inodes=9", ""},
		{"", "c:skep.tmpfs=/a:size=1m,tmpcopyup", `invalid tmpfs option "tmpcopyup" at /a`},
		{"", "c:skep.tmpfs=/a:rro", "invalid tmpfs option"},
		{"", "c:skep.tmpfs=/a:noswap,huge=always,inode64", ""},
		{"c:skep.tmpfs=/a:rro", "c:skep.tmpfs=/a:rro,size=1m", ""},
		{"c:skep.tmpfs=/a:rro", "c:skep.tmpfs=/a:rro,idmap", `invalid tmpfs option "idmap"`},
		{"", "skep.owner", ""},
		{"", "c:skep.pre-stop=./stop.sh", `label skep.pre-stop: "./stop.sh" is not valid: want [{"command"`},
		{"", "c:skep.cpuset=all", "label skep.cpuset: "},
		{"", "c:skep.security-opt=apparmor=mine", "does not use AppArmor"},
		{"c:skep.pid=wrong", "c:skep.pid=wrong", ""},
		{"c:skep.pid=host", "c:skep.pid=host c:skep.shm-size=1m", "skep.pid was stored by an older version"},
		{"c:skep.tmpfs=/a", "c:skep.tmpfs=/a c:skep.shm-size=1m", ""},
		{"", "skep.publish-address=[::1]:80,127.0.0.1:81", ""},
		{"", "skep.publish-address=127.0.0.1:80/udp", "does not publish"},
		{"", "skep.publish-address=[::1]:81", "host mode"},
		{"", "skep.publish-address=80", "want ADDRESS:PUBLISHEDPORT"},
		{"skep.publish-address=80", "skep.publish-address=80", ""},
	} {
		var old *object.Service
		if c.stored != "" {
			old = &object.Service{Service: swarm.Service{Spec: specOf(c.stored)}}
		}
		err := swarmapi.CheckLabels(old, specOf(c.labels))
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q after %q: got %v, want %q", c.labels, c.stored, err, c.want)
		}
	}
}

func TestCheck_RefusesToRemoveAPortThatHasAnAddress(t *testing.T) {
	old := &object.Service{Service: swarm.Service{Spec: specOf("skep.publish-address=127.0.0.1:80")}}
	spec := old.Spec
	spec.EndpointSpec = nil
	if swarmapi.CheckLabels(old, spec) == nil {
		t.Error("accepted")
	}
}

func TestCheck_RefusesToShareAndReserveGPUs(t *testing.T) {
	spec := specOf("c:skep.gpus=all")
	generic := []swarm.GenericResource{{DiscreteResourceSpec: &swarm.DiscreteGenericResource{Kind: "nvidia.com/gpu", Value: 1}}}
	spec.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: &swarm.Resources{GenericResources: generic}}
	if err := swarmapi.CheckLabels(nil, spec); err == nil || !strings.Contains(err.Error(), "reserves nvidia.com/gpu") {
		t.Errorf("got %v", err)
	}
}

func TestCheck_RefusesOptionsOfATmpfsMountThatDockerRefuses(t *testing.T) {
	for option, isAccepted := range map[string]bool{"exec": true, "noexec": true, "tmpcopyup": false, "exec,noswap": false, "suid": false} {
		spec := specOf("")
		options := &mount.TmpfsOptions{Options: [][]string{{option}}}
		spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeTmpfs, Target: "/a", TmpfsOptions: options}}
		if err := swarmapi.CheckLabels(nil, spec); (err == nil) != isAccepted {
			t.Errorf("%s: got %v", option, err)
		}
	}
}

func TestDormantLabels_NameHooksThatNoManagerHasChecked(t *testing.T) {
	svc := &object.Service{Service: swarm.Service{Spec: specOf(`c:skep.shm-size=1m c:skep.pre-stop=[{"command":["a"]}]`)}, Options: true}
	if got := swarmapi.DormantLabels(svc, nil); !strings.HasSuffix(got, ": skep.pre-stop") {
		t.Errorf("got %q", got)
	}
	if svc.Hooks = true; swarmapi.DormantLabels(svc, nil) != "" {
		t.Error("checked hooks count as dormant")
	}
}
